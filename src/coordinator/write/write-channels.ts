/** How the messages of a write reach this node and others. */

import { messageOf, StoreError } from '../../contracts/errors.ts';
import { EMPTY_DOTS } from '../../core/causality/dot-set.ts';
import { readSummary } from '../../core/contexts/key-summary.ts';
import { HedgeDelay, WRITES } from '../../core/hedging/hedge-delay.ts';
import { invariant } from '../../core/invariant.ts';
import { mayBeDeleted } from '../../replica/deleted-buckets.ts';
import { writeHintRequest } from '../../replica/hints/hint-messages.ts';
import { writeSummaryRequest } from '../../replica/messages/key-summaries.ts';
import { readLackingWrites, writeReplicateRequest } from '../../replica/messages/replicate.ts';
import type { Channel, LocalChannel } from '../driver/channel.ts';
import { checkInTime, type RefreshDeps, storeWhenCurrent } from './key-refresh.ts';
import type { StoreDeps } from './store-here.ts';
import { readStoreReply, writeStoreRequest } from './store-message.ts';
import type { WriteChannels, WriteMessage, WriteReply } from './write-messages.ts';

type ChannelOf<Kind> = Channel<Extract<WriteMessage, { kind: Kind }>, WriteReply>;
type LocalChannelOf<Kind> = LocalChannel<Extract<WriteMessage, { kind: Kind }>, WriteReply>;

const ACK: WriteReply = { kind: 'ack' };
const BEHIND: WriteReply = { kind: 'behind' };
/** Batches and values above this size take longer, so they have a hedge delay of their own. */
const BULK_BYTES = 64 * 1024;

export function writeChannels(deps: RefreshDeps): WriteChannels {
  const channelOf: WriteChannels = (message) => (isBulk(message) ? bulk : channels[message.kind]);
  const channels = {
    summary: summaryChannel(deps),
    store: storeChannel(deps, channelOf),
    replicate: replicateChannel(deps),
    hint: hintChannel(deps),
    flush: flushChannel(deps),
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

const replicateChannel = (deps: StoreDeps): ChannelOf<'replicate'> => ({
  local: notToSelf,
  encode: (out, { request }) => writeReplicateRequest(out, request),
  call: (to, body, timeoutMs, done) => deps.batched.replicate.call(to, body, timeoutMs, done),
  measured: (_, tookMs, nowMs, from) => deps.latencies.record('writes', from, tookMs, nowMs),
  // An owner that got a delta names the writes that it lacks. If one may be of this key, it needs the whole value.
  decode: (body, { request }) =>
    body.remaining > 0 && deps.replicas.of(request.partition).dotLog.mayConcern(request.key, readLackingWrites(body))
      ? BEHIND
      : ACK,
});

const hintChannel = ({ batched }: StoreDeps): ChannelOf<'hint'> => ({
  local: notToSelf,
  encode(out, { request, delta }) {
    const isDelta = delta !== undefined;
    // A hint has no clock to compare, so the coordinator's is left out.
    writeHintRequest(out, isDelta ? { ...request, container: delta, deltaClock: EMPTY_DOTS } : request);
  },
  call: (to, body, timeoutMs, done) => batched.hint.call(to, body, timeoutMs, done),
  decode: (body) => (body.remaining > 0 ? BEHIND : ACK),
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

const keepChannel = ({ hints, currentView }: StoreDeps): LocalChannelOf<'keep'> => ({
  local({ owner, address, written }, _, listener) {
    if (!mayBeDeleted(currentView(), address)) hints.addOptional(owner, address, written);
    listener.done(ACK);
  },
});

function notToSelf(): never {
  invariant(false, 'a coordinator has the write already');
}
