/** "Send the keys of a partition that follow this one": one page of a full comparison. */

import { type ByteReader, ByteWriter, DecodeError, readList } from '../../../../core/bytes.ts';
import { encodeContainer, isEmptyContainer } from '../../../../core/causality/container.ts';
import { type Dot, readDot } from '../../../../core/causality/dot.ts';
import { type DotSet, EMPTY_DOTS, hasDot, readDotSet, writeDotSet } from '../../../../core/causality/dot-set.ts';
import { mayOmit, NO_VERSION } from '../../../../core/causality/partial-container.ts';
import { inOrder, type Sibling } from '../../../../core/causality/sibling-list.ts';
import {
  decodedObjectKey,
  type Epoch,
  epoch,
  type ObjectKey,
  type Partition,
  partition as partitionOf,
} from '../../../../core/ids.ts';
import { StoreError } from '../../../../platform/contracts/errors.ts';
import type { StoredObject } from '../../../../platform/contracts/ports.ts';
import type { RequestHandler } from '../../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../../platform/rpc/method.ts';
import { isLastPage } from '../../../../storage/last-page.ts';
import { decodeStored } from '../../../replica/partition/record-errors.ts';
import type { Replicas } from '../../../replica/replicas.ts';
import type { SyncHandlerDeps } from './handler-deps.ts';
import { type ReceivedKey, readObject, sizeOf, writeDots, writeObject } from './sent-keys.ts';

export const COMPARE = defineMethod('compare', 22, { hasEpoch: true });

/** Stored bytes that one step of a full comparison reads: most of them need not be sent. */
export const SCAN_BYTES = 256 * 1024;
const PACE = { pauseMs: 1 };

/**
 * What a page has of each key. The index of a mode is its byte in a request.
 *
 * `keys only` is for an owner that looks for keys which it has lost. It infers nothing from a missing key, so a damaged
 * owner replies too: otherwise two of them would wait for each other.
 */
export const COMPARE_MODES = ['unseen versions', 'all versions', 'keys only'] as const;

export type CompareMode = (typeof COMPARE_MODES)[number];

export interface CompareRequest {
  readonly epoch: Epoch;
  readonly partition: Partition;
  readonly after: ObjectKey | undefined;
  readonly mode: CompareMode;
}

/** A key of a full comparison: a partial container, as the siblings with versions and the dots of the others. */
export interface ComparedKey extends Pick<StoredObject, 'key' | 'object'> {
  readonly omitted: readonly Dot[];
}

export interface CompareReply<Key = ReceivedKey> {
  /** Changes if the responder restarts or shrinks a context. That aborts the comparison (rule sync-within-one-run). */
  readonly runId: number;
  readonly causalClock: DotSet;
  /** The hash of the contents under that clock. Undefined if it is not known. */
  readonly content: number | undefined;
  readonly keys: readonly Key[];
  readonly isLast: boolean;
}

/** Omits the versions that the requester has, according to the clock in its preceding `missing` request. */
export function compareHandler(deps: SyncHandlerDeps): RequestHandler {
  const { replicas, store, runId, limits, contents, admit } = deps;
  return async (body, request) => {
    const { epoch, partition, after, mode } = readCompareRequest(body);
    admit('compare', { epoch, partition });
    const job = deps.pacer.job(PACE);
    for (const readAhead of stepsBefore(deps, partition, after, mode === 'keys only' ? undefined : request.from)) {
      await job.rest(0, readAhead());
      if (deps.calls.isStopped) return;
      admit('compare', { epoch, partition });
    }
    const replica = replicas.of(partition);
    const shrunkContexts = replica.contexts.pin(request.from);
    const { causalClock, content } = contents.prepare(partition);
    const seen = mode === 'all versions' ? undefined : replica.sync.peer(request.from).theirs;
    const keys: readonly ComparedKey[] =
      mode === 'keys only'
        ? store
            .scan(partition, after, limits.keys, SCAN_BYTES)
            .map(({ key }) => ({ key, object: undefined, omitted: [] }))
        : keysAfter(deps, partition, after, seen ?? EMPTY_DOTS);
    const last = keys.at(-1)?.key;
    const isLast = isLastPage(store, partition, keys, limits.keys);
    if (isLast) replica.contexts.unpin(request.from);
    // The requester deletes the keys that a page lacks (rule loss-is-noticed).
    if (mode !== 'keys only') store.lostKeys.verifyRange(partition, request.from, after, isLast ? undefined : last);
    await store.durable(store.lastSequence, 'flush');
    const out = new ByteWriter();
    writeCompareReply(out, { runId: (runId + shrunkContexts) >>> 0, causalClock, content, keys, isLast });
    request.reply(out.view());
  };
}

/** The steps that precede a page. `job`: set if the page will be verified. */
function* stepsBefore({ store, limits }: SyncHandlerDeps, partition: Partition, after?: ObjectKey, job?: string) {
  if (store.isCold) yield () => store.readAhead(partition, after, limits.keys, limits.bytes);
  if (job !== undefined) yield* store.lostKeys.prepareRanges(partition, job);
}

/** As many keys as fit into one reply, and into one step. Errors: storage-failed. */
function keysAfter(
  { replicas, store, limits }: SyncHandlerDeps,
  partition: Partition,
  after: ObjectKey | undefined,
  seen: DotSet,
): readonly ComparedKey[] {
  const keys: ComparedKey[] = [];
  let [readBytes, sentBytes] = [0, 0];
  while (keys.length < limits.keys && sentBytes < limits.bytes && readBytes < SCAN_BYTES) {
    const passed = keys.at(-1)?.key ?? after;
    const found = store.scan(partition, passed, limits.keys - keys.length, limits.bytes - sentBytes);
    if (found.length === 0) break;
    checkIntact(replicas, partition, found);
    for (const one of found) {
      const sent = withoutSeen(partition, one, seen);
      keys.push(sent);
      readBytes += sizeOf(one);
      sentBytes += sizeOf(sent);
    }
  }
  return keys;
}

export function withoutSeen(partition: Partition, { key, object }: StoredObject, seen: DotSet): ComparedKey {
  if (object === undefined || seen.length === 0) return { key, object, omitted: [] };
  const { siblings, context } = decodeStored(partition, object);
  const isKnown = (sibling: Sibling): boolean => hasDot(seen, sibling.dot) && mayOmit(sibling);
  const omitted = siblings.filter(isKnown).map(({ dot }) => dot);
  if (omitted.length === 0) return { key, object, omitted };
  const rest = { siblings: siblings.filter((one) => !isKnown(one)), context };
  return { key, object: isEmptyContainer(rest) ? undefined : Buffer.from(encodeContainer(rest)), omitted };
}

/** A damaged record must not look like an absent one. Errors: storage-failed. */
function checkIntact(replicas: Replicas, partition: Partition, found: readonly StoredObject[]): void {
  const damaged = found.filter(({ object }) => object === undefined);
  for (const { key } of damaged) replicas.of(partition).damaged.note(key);
  if (damaged.length > 0) throw new StoreError('storage-failed', `a damaged record in partition ${partition}`);
}

export function writeCompareRequest(out: ByteWriter, request: CompareRequest): void {
  out.varint(request.epoch).varint(request.partition);
  out.string(request.after ?? '').u8(COMPARE_MODES.indexOf(request.mode));
}

export function readCompareRequest(source: ByteReader): CompareRequest {
  const at = epoch(source.varint());
  const partition = partitionOf(source.varint());
  const text = source.string();
  const mode = COMPARE_MODES[source.u8()];
  if (mode === undefined) throw new DecodeError('an unknown mode of comparison');
  source.end();
  return { epoch: at, partition, after: text === '' ? undefined : decodedObjectKey(text), mode };
}

const IS_LAST = 1;
const HAS_CONTENT = 2;

export function writeCompareReply(out: ByteWriter, reply: CompareReply<ComparedKey>): void {
  const { runId, causalClock, content, keys, isLast } = reply;
  out.u32(runId).u8((isLast ? IS_LAST : 0) | (content === undefined ? 0 : HAS_CONTENT));
  if (content !== undefined) out.u32(content);
  writeDotSet(out, causalClock);
  out.varint(keys.length);
  for (const { key, object, omitted } of keys) {
    writeObject(out.string(key), object);
    writeDots(out, omitted);
  }
}

export function readCompareReply(source: ByteReader): CompareReply {
  const runId = source.u32();
  const flags = source.u8();
  if (flags > (IS_LAST | HAS_CONTENT)) throw new DecodeError(`flags ${flags}`);
  const content = (flags & HAS_CONTENT) === 0 ? undefined : source.u32();
  const isLast = (flags & IS_LAST) !== 0;
  const causalClock = readDotSet(source);
  const keys = readList(source, () => {
    const before = source.remaining;
    const key = decodedObjectKey(source.string());
    const { siblings, context } = readObject(source);
    const omitted = readList(source, () => ({ dot: readDot(source), version: NO_VERSION }));
    const theirs = { siblings: inOrder([...siblings, ...omitted]), context };
    return { key, dots: [], theirs, bytes: before - source.remaining };
  });
  source.end();
  return { runId, isLast, content, causalClock, keys };
}
