/**
 * The outline of a container is the container without its values: all that a listing of keys needs.
 *
 * Laws:
 * 1. At any time and with any bucket settings, it has a visible sibling if and only if the container has one.
 * 2. It has the container's context, and each plain version with its dot, head, content type and metadata.
 * 3. It has a CRDT entry if and only if the container has any. That one is a placeholder, and not for clients.
 */
import { tryDecode } from '../bytes.ts';
import { type Container, decodeContainer, encodeContainer } from '../causality/container.ts';
import { inOrder, type Sibling, type Siblings } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP } from '../causality/timestamp.ts';
import { visibleUntilMs } from '../crdt/crdt-kind.ts';
import { effectiveEntries } from '../crdt/deleted-expiry.ts';
import { encodeEntry } from '../crdt/entries.ts';
import { hasCrdtEntries, isCrdtEntry } from '../versions/encoded-version.ts';
import { valuesIn } from '../versions/sibling-stats.ts';
import { decodeVersion } from '../versions/version.ts';

/** Both are encoded. Undefined if the container cannot be read, or if its outline would not be much smaller. */
export function outlineOf(stored: Uint8Array): Uint8Array | undefined {
  return tryDecode(() => {
    const encoded = encodeContainer(outline(decodeContainer(stored)));
    return 2 * encoded.length > stored.length ? undefined : Uint8Array.from(encoded);
  });
}

/** Errors: DecodeError. */
export function outline({ siblings, context }: Container): Container {
  const values = valuesIn(siblings);
  return { siblings: inOrder([...values.map(withoutValue), ...placeholderOf(siblings)]), context };
}

/** Whether the outline gives clients the same context as its container. That of a CRDT depends on all its entries. */
export const hasAllHeads = ({ siblings }: Container): boolean => !hasCrdtEntries(siblings);

function withoutValue({ dot, version }: Sibling): Sibling {
  return { dot, version: version.subarray(0, version.length - decodeVersion(version, 0).value.length) };
}

/** A set with one member, which is visible for as long as the entries are. */
function placeholderOf(siblings: Siblings): Siblings {
  const first = siblings.find(({ version }) => isCrdtEntry(version));
  if (first === undefined) return [];
  const untilMs = visibleUntilMs(effectiveEntries(siblings));
  const head = { timestamp: NO_TIMESTAMP, expiresMs: Number.isFinite(untilMs) ? untilMs : undefined };
  return [{ dot: first.dot, version: encodeEntry('set', { kind: 'member', field: '', member: '' }, head) }];
}
