import { type ByteReader, ByteWriter, DecodeError, tryDecode } from '../../core/bytes.ts';
import { type Container, decodeContainer, EMPTY_CONTAINER, fill } from '../../core/causality/container.ts';
import { type DotSet, EMPTY_DOTS } from '../../core/causality/dot-set.ts';
import { type HiddenWrites, NO_HIDDEN_WRITES } from '../../core/causality/merged-replies.ts';
import { messageOf, StoreError } from '../../errors.ts';
import type { Durability, Sequence } from '../../ports.ts';
import { type KeyAddress, METHOD, readHintReply, readReadReply, writeReadRequest } from '../../protocol.ts';
import type { HintStore } from '../../replica/hint-store.ts';
import type { Replicas } from '../../replica/replicas.ts';
import type { ClusterDeps, RpcDeps, StorageDeps } from '../coordinator-deps.ts';
import { type Contact, isOwner, MALFORMED } from '../request-plan.ts';

/** Called exactly once for each node that was queried, unless the request was cancelled. */
export interface ReadListener {
  /** `container` is filled, and durable at the node (C7). A digest has no versions. */
  onReply(contact: Contact, container: Container, hidden: HiddenWrites): void;
  onFailure(contact: Contact, reason: string): void;
  onTimeout(contact: Contact): void;
}

/** A fallback without a hint for the key counts as lost: only owners can say that there is no value. */
export const NO_HINT = 'no-hint';

const request = new ByteWriter();

/** Reads an owner's replica, or a fallback's hints. `listener` is never called synchronously. */
export function readFromPeer(
  { calls, clock, hedge, latencies }: ClusterDeps & RpcDeps,
  contact: Contact,
  address: KeyAddress,
  isDigestEnough: boolean,
  timeoutMs: number,
  listener: ReadListener,
): void {
  writeReadRequest(request.reset(), address, isDigestEnough);
  const sentMs = clock.monotonicMs();
  const method = isOwner(contact) ? METHOD.read : METHOD.readHint;
  calls.call(contact.node.id, method, request.view(), timeoutMs, (outcome) => {
    if (outcome.kind === 'refused') return listener.onFailure(contact, outcome.message);
    if (outcome.kind === 'failed')
      return outcome.reason === 'timeout' ? listener.onTimeout(contact) : listener.onFailure(contact, outcome.reason);
    if (method === METHOD.readHint) return onHintReply(contact, outcome.body, listener);
    const nowMs = clock.monotonicMs();
    hedge.record(nowMs - sentMs);
    latencies.record('reads', contact.node.id, nowMs - sentMs, nowMs);
    onReadReply(contact, outcome.body, listener);
  });
}

function onReadReply(contact: Contact, body: ByteReader, listener: ReadListener): void {
  const reply = tryDecode(() => readReadReply(body));
  if (reply === undefined) return listener.onFailure(contact, MALFORMED);
  const { stored, causalClock, deletions } = reply;
  const container = fill(stored ?? EMPTY_CONTAINER, causalClock);
  listener.onReply(contact, container, hiddenDeletions(deletions));
}

function onHintReply(contact: Contact, body: ByteReader, listener: ReadListener): void {
  const reply = tryDecode(() => ({ hint: readHintReply(body) }));
  if (reply === undefined) return listener.onFailure(contact, MALFORMED);
  const { hint } = reply;
  if (hint === undefined) listener.onFailure(contact, NO_HINT);
  else listener.onReply(contact, hint.container, { deletions: EMPTY_DOTS, hinted: hint.dots });
}

function hiddenDeletions(deletions: DotSet): HiddenWrites {
  return deletions.length === 0 ? NO_HIDDEN_WRITES : { deletions, hinted: EMPTY_DOTS };
}

/**
 * Calls `listener` synchronously, unless it must wait for a flush or for this node's incarnation. In the latter case,
 * returns a function that cancels the read and tells whether it was still waiting.
 */
export function readFromSelf(
  deps: ClusterDeps & StorageDeps,
  contact: Contact,
  address: KeyAddress,
  durability: Durability,
  listener: ReadListener,
): (() => boolean) | undefined {
  const { permissions } = deps;
  if (!isOwner(contact) || permissions.isReadable(address.partition)) {
    readLocally(deps, contact, address, durability, listener);
    return undefined;
  }
  try {
    return permissions.whenReadable(address.partition, () => readLocally(deps, contact, address, durability, listener));
  } catch (error) {
    listener.onFailure(contact, localFailure(error));
    return undefined;
  }
}

interface Found {
  readonly container: Container;
  readonly hidden: HiddenWrites;
  /** Must be durable before the container is returned; 0 if it already is. */
  readonly sequence: Sequence;
}

function readLocally(
  { replicas, hints, store }: StorageDeps,
  contact: Contact,
  address: KeyAddress,
  durability: Durability,
  listener: ReadListener,
): void {
  let found: Found | undefined;
  try {
    found = isOwner(contact) ? readReplica(replicas, address) : readHints(hints, address);
  } catch (error) {
    return listener.onFailure(contact, localFailure(error));
  }
  if (found === undefined) return listener.onFailure(contact, NO_HINT);
  const { container, hidden, sequence } = found;
  if (sequence === 0) return listener.onReply(contact, container, hidden);
  store.durable(sequence, durability).then(
    () => listener.onReply(contact, container, hidden),
    (error: unknown) => listener.onFailure(contact, messageOf(error)),
  );
}

function readReplica(replicas: Replicas, address: KeyAddress): Found {
  const { stored, causalClock, deletions, sequence } = replicas.read(address);
  const container = fill(stored === undefined ? EMPTY_CONTAINER : decodeContainer(stored), causalClock);
  return { container, hidden: hiddenDeletions(deletions), sequence };
}

function readHints(hints: HintStore, { key }: KeyAddress): Found | undefined {
  const hint = hints.mergedHint(key);
  if (hint === undefined) return undefined;
  return { container: hint.container, hidden: { deletions: EMPTY_DOTS, hinted: hint.dots }, sequence: hint.sequence };
}

/** Rethrows errors that are bugs. */
function localFailure(error: unknown): string {
  if (!(error instanceof StoreError || error instanceof DecodeError)) throw error;
  return error.message;
}
