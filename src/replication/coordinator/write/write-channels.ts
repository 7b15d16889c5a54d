/** How the messages of a write reach this node and others. */

import { addDots, dotsIn, subtract } from '../../../core/causality/dot-set.ts';
import { canMergeDelta } from '../../../core/causality/partial-container.ts';
import { dotsOfSiblings } from '../../../core/causality/sibling-list.ts';
import { readSummary } from '../../../core/contexts/key-summary.ts';
import { HedgeDelay, WRITES } from '../../../core/hedging/hedge-delay.ts';
import { invariant } from '../../../core/invariant.ts';
import { messageOf, StoreError } from '../../../platform/contracts/errors.ts';
import { mayBeDeleted } from '../../replica/deleted-buckets.ts';
import { readBehindReply, writeHintRequest } from '../../replica/hints/hint-messages.ts';
import type { MissedWrite } from '../../replica/hints/hint-store.ts';
import { writeSummaryRequest } from '../../replica/messages/key-summaries.ts';
import { readLackingWrites, writeReplicateRequest } from '../../replica/messages/replicate.ts';
import type { Channel, LocalChannel } from '../driver/channel.ts';
import { DeltaRelay } from './delta-relay.ts';
import { checkInTime, type RefreshDeps, storeWhenCurrent } from './key-refresh.ts';
import type { StoreDeps } from './store-here.ts';
import { readStoreReply, writeStoreRequest } from './store-message.ts';
import type { WriteChannels, WriteMessage, WriteReply } from './write-messages.ts';

type ChannelOf<Kind> = Channel<Extract<WriteMessage, { kind: Kind }>, WriteReply>;
type LocalChannelOf<Kind> = LocalChannel<Extract<WriteMessage, { kind: Kind }>, WriteReply>;

const ACK: WriteReply = { kind: 'ack' };
/** Batches and values above this size take longer, so they have a hedge delay of their own. */
const BULK_BYTES = 64 * 1024;

export function writeChannels(deps: RefreshDeps): WriteChannels {
  const channelOf: WriteChannels = (message) => (isBulk(message) ? bulk : channels[message.kind]);
  const relay = new DeltaRelay(deps.replicas);
  const channels = {
    summary: summaryChannel(deps),
    store: storeChannel(deps, channelOf),
    replicate: replicateChannel(deps, relay),
    hint: hintChannel(deps, relay),
    flush: flushChannel(deps),
    confirm: confirmChannel(deps),
    keep: keepChannel(deps),
  };
  const bulk = storeChannel(deps, channelOf);
  return channelOf;
}

function isBulk(message: WriteMessage): boolean {
  if (message.kind !== 'store') return false;
  const { change } = message.write;
  return message.isBatched || (change.kind === 'put' && change.value.length > BULK_BYTES);
}

const summaryChannel = ({ summaries, batched }: StoreDeps): ChannelOf<'summary'> => ({
  hedge: new HedgeDelay(WRITES),
  local: ({ request }, _, listener) => listener.done({ kind: 'summary', summary: summaries.of(request) }),
  encode: (out, { request }) => writeSummaryRequest(out, request),
  call: (to, body, timeoutMs, done) => batched.summary.call(to, body, timeoutMs, done),
  decode: (body) => ({ kind: 'summary', summary: readSummary(body) }),
});

const storeChannel = (deps: RefreshDeps, channels: WriteChannels): ChannelOf<'store'> => ({
  hedge: new HedgeDelay(WRITES),
  local(message, timeoutMs, listener) {
    checkInTime(deps, timeoutMs);
    storeWhenCurrent(deps, channels, message, timeoutMs, listener);
  },
  encode: writeStoreRequest,
  call: (to, body, timeoutMs, done, { isBatched }) =>
    deps.batched.store[isBatched ? 'call' : 'callAlone'](to, body, timeoutMs, done),
  decode: (body, { view }) => readStoreReply(body, view),
});

const replicateChannel = (deps: StoreDeps, relay: DeltaRelay): ChannelOf<'replicate'> => ({
  abandonsSuspects: true,
  local: notToSelf,
  encode: (out, { request }) => writeReplicateRequest(out, request),
  call: (to, body, timeoutMs, done) => deps.batched.replicate.call(to, body, timeoutMs, done),
  measured: (_, tookMs, nowMs, from) => deps.latencies.record('writes', from, tookMs, nowMs),
  decode(body, message, from) {
    if (body.remaining === 0) return ACK;
    const { request } = message;
    // An owner that got a delta names all writes of the partition that it lacks.
    const lacking = readLackingWrites(body);
    const ofKey = deps.replicas.of(request.partition).dotLog.writesTo(request.key, lacking);
    return ofKey?.length === 0 ? ACK : { kind: 'behind', deltas: relay.deltasFor(from, message, lacking) };
  },
});

const hintChannel = (deps: StoreDeps, relay: DeltaRelay): ChannelOf<'hint'> => ({
  local: notToSelf,
  encode: (out, { request }) => writeHintRequest(out, request),
  call: (to, body, timeoutMs, done) => deps.batched.hint.call(to, body, timeoutMs, done),
  decode: (body, message, from) =>
    body.remaining === 0 ? ACK : { kind: 'behind', deltas: relay.deltasFor(from, message, readBehindReply(body)) },
});

const flushChannel = (deps: StoreDeps): LocalChannelOf<'flush'> => ({
  local({ sequence, durability }, _, listener) {
    deps.store.durable(sequence, durability).then(
      () => listener.done(ACK),
      (error: unknown) => listener.failed(new StoreError('storage-failed', messageOf(error))),
    );
  },
  measured({ asOwner }, tookMs, nowMs) {
    if (asOwner) deps.latencies.record('writes', deps.self, tookMs, nowMs);
  },
});

const confirmChannel = ({ replicas }: StoreDeps): LocalChannelOf<'confirm'> => ({
  local({ key, dots }, _, listener) {
    replicas.confirmed.add(key, dots);
    listener.done(ACK);
  },
});

const keepChannel = (deps: StoreDeps): LocalChannelOf<'keep'> => ({
  local(message, _, listener) {
    const { owner, address } = message;
    if (!mayBeDeleted(deps.currentView(), address)) deps.hints.addOptional(owner, address, missedWrite(deps, message));
    listener.done(ACK);
  },
});

/** This node's hint lacks the operations of other coordinators. Without their deltas, it would need the whole value. */
function missedWrite(
  { hints, replicas }: StoreDeps,
  { owner, address, written }: Extract<WriteMessage, { kind: 'keep' }>,
): MissedWrite {
  const { filled, delta, sentDots } = written;
  if (delta === undefined || !replicas.deltas.areKeptFor(filled)) return written;
  const seen = hints.extensibleContext(owner, address.key);
  if (seen === undefined || canMergeDelta(delta, sentDots, seen)) return written;
  const deltas = replicas.deltasOf(
    address,
    addDots(subtract(filled.context, seen), [...sentDots, ...dotsOfSiblings(delta.siblings)]),
  );
  return deltas === undefined ? written : { filled, delta: deltas.container, sentDots: [...dotsIn(deltas.dots)] };
}

function notToSelf(): never {
  invariant(false, 'a coordinator has the write already');
}
