/** Paged values for clients that know only whole ones. They must never get a head. */

import { totalsOfHead } from '../../../core/pages/head.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { PageAccess } from '../../../platform/contracts/page-access.ts';
import type { GetResult, SiblingView } from '../../../replication/coordinator/api.ts';
import { CONTENT_TYPES, jsonParts } from '../types/json-form.ts';
import { valueIn } from '../types/stored-value.ts';
import { type Collection, sizeOf } from '../types/value.ts';

export type ShownPages = Pick<PageAccess, 'read' | 'runPaced' | 'hold'>;

/** The default limit of values. Even if the limit is lowered, collections up to this size can be read in one piece. */
const WHOLE_BYTES_MIN = 1024 * 1024;
const PART_MEMBERS = 1000;
const NO_BYTES = new Uint8Array(0);

/** Replaces the head of a collection by its JSON. Errors: value-too-large, and those of {@link PageAccess.fetchMissing}. */
export async function wholeValue(head: SiblingView, pages: PageAccess, valueBytes: number): Promise<SiblingView> {
  const shown = await shownValue(head, pages, valueBytes);
  if (shown.tooLarge === undefined) return shown;
  const size = `${shown.tooLarge.members} members and about ${shown.tooLarge.bytes} bytes`;
  const advice = 'read it in pieces, with GET /v1/collections/BUCKET/KEY, quorate dump or a Redis client';
  const detail = `the collection has ${size}, too many for one response: ${advice}`;
  throw new StoreError('value-too-large', detail, { retryable: false });
}

/** As {@link wholeValue}, but a collection that is too large is only described. */
export async function shownValue(head: SiblingView, pages: ShownPages, valueBytes: number): Promise<SiblingView> {
  const { contentBytes: bytes } = totalsOfHead(head.value);
  const value = collectionIn(head, pages);
  if (bytes > Math.max(WHOLE_BYTES_MIN, valueBytes))
    return { ...withoutValue(head), tooLarge: { members: sizeOf(value), bytes } };
  const parts = await pages.runPaced(jsonParts(value, PART_MEMBERS)).finally(pages.hold(head.value));
  return { ...withoutValue(head), value: Buffer.from(parts.join('')) };
}

/** For listings and feeds, whose reads return heads. Without `valueBytes`, a paged value is empty, and costs nothing. */
export async function withoutHeads(found: GetResult, valueBytes: number | undefined): Promise<GetResult> {
  const [head] = found.siblings;
  if (head?.pages === undefined) return found;
  const shown = valueBytes === undefined ? withoutValue(head) : await shownValue(head, head.pages, valueBytes);
  return { ...found, siblings: [shown] };
}

function withoutValue(head: SiblingView): SiblingView {
  return { ...head, contentType: CONTENT_TYPES[collectionIn(head).type], value: NO_BYTES, pages: undefined };
}

/** Only collections are paged. Their type and size need no page. */
const collectionIn = (head: SiblingView, pages?: ShownPages): Collection => valueIn(head, pages) as Collection;
