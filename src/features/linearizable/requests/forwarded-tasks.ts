/** How an attempt reaches its proposer, on this node or another, and how the outcome comes back. */

import { type ByteReader, type ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { type Dot, readDot, writeDot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import type { Condition } from '../../../core/condition.ts';
import type { HedgeDelay } from '../../../core/hedging/hedge-delay.ts';
import type { Epoch, NodeId } from '../../../core/ids.ts';
import { DELETE, type DecodeUpdate, type Put, type Update } from '../../../core/key-change.ts';
import { LEVEL_WORDS, parseLevel } from '../../../core/quorum/quorum-spec.ts';
import { lockOf, withLock } from '../../../core/versions/lock.ts';
import { decodeVersion, encodeVersion, NO_CONTENT } from '../../../core/versions/version.ts';
import type { CallDone } from '../../../platform/rpc/calls.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import type { Channel, LocalListener } from '../../../replication/coordinator/driver/channel.ts';
import {
  coordinatorHandler,
  readForwardedError,
  readTimings,
  writeTimings,
} from '../../../replication/coordinator/forwarded-messages.ts';
import { requireKnownQuorum } from '../../../replication/coordinator/routing/request-plan.ts';
import type { MembershipView } from '../../../replication/membership/membership-view.ts';
import { readAddress, writeAddress } from '../../../replication/replica/messages/key-address.ts';
import { isConditionalPiece, isPatchWrite, type LinearizableWrite, VERDICTS } from '../paxos/linearizable-write.ts';
import { type LockStep, readStep, writeStep } from '../paxos/lock-steps.ts';
import { hasLargeValue, type LinearizableTask, type ProposerReply } from '../proposer/key-queues.ts';
import { enqueueRequest, type ProposerDeps } from './proposers.ts';
import type { Attempt } from './request-machine.ts';

/**
 * Forwards a linearizable request to its proposer. A timeout does not count against that node: it may have been
 * preempted, and if its senders turned to other owners for that, the proposers would go on preempting each other.
 */
export const AGREE = defineMethod('agree', 12, {
  batchId: 19,
  hasEpoch: true,
  hasDeadline: true,
  isLong: true,
  keyOf: readAddress,
});

/** To the proposer and back, and one for each phase of its ballot. */
const ATTEMPT_ROUND_TRIPS = 3;

/** A local attempt times out this long before its request, since only its own error tells whether it has proposed. */
const LOCAL_MARGIN_MS = 2;

/** Carries the attempts of one request. */
export class AttemptChannel implements Channel<Attempt, ProposerReply> {
  /** `isBatched`: the request may share its messages with others of a batch. `hedge`: undefined for attempts that wait. */
  constructor(
    private readonly deps: ProposerDeps,
    private readonly view: MembershipView,
    private readonly task: Omit<ForwardedTask, 'origin' | 'isHedge' | 'waitMs'>,
    private readonly isBatched: boolean,
    readonly hedge: HedgeDelay | undefined,
  ) {}

  /** A hedge preempts the proposer's ballot, so it waits at least until the links cannot explain the silence. */
  patienceMs(proposer: NodeId): number {
    return ATTEMPT_ROUND_TRIPS * this.deps.proposers.overdueAfterMs(this.view, this.task.partition, proposer);
  }

  local({ origin, isHedge, waitMs }: Attempt, leftMs: number, listener: LocalListener<ProposerReply>): void {
    const { clock } = this.deps;
    const { partition, key, write, level, sent } = this.task;
    const timeoutMs = leftMs - Math.min(LOCAL_MARGIN_MS, leftMs / 10);
    const sentMs = clock.monotonicMs();
    const request = enqueueRequest(
      this.deps,
      { epoch: this.view.epoch, partition, key, write, level, sent, origin, isHedge, waitMs, timeoutMs },
      {
        done: (reply) => {
          // The driver measures only other nodes. If this one proposes most writes, the hedge delay would never adapt.
          this.hedge?.record(clock.monotonicMs() - sentMs);
          listener.done(reply);
        },
        failed: (error) => listener.failed(error),
      },
    );
    listener.cancelAtEnd(() => request.cancel());
  }

  encode(out: ByteWriter, { origin, isHedge, waitMs }: Attempt): void {
    const { epoch, partition, key, write, level, sent, withValue } = this.task;
    writeForwardedTask(out, { epoch, partition, key, write, level, sent, origin, isHedge, waitMs, withValue });
  }

  call(to: NodeId, body: Uint8Array, timeoutMs: number, done: CallDone): void {
    this.deps.forwards[this.isBatched ? 'call' : 'callAlone'](to, body, timeoutMs, done);
  }

  decode(body: ByteReader): ProposerReply {
    return readProposerReply(body, this.view);
  }
}

/** Coordinates requests that other nodes have forwarded. */
export function linearizableHandler(deps: ProposerDeps): RequestHandler {
  return coordinatorHandler<ProposerReply>(deps, (body, view) => {
    const task = readForwardedTask(body, deps.readUpdate);
    if (task.write !== undefined && task.origin === undefined) throw new DecodeError('a write without its origin');
    deps.replicas.ownership.check(task);
    requireKnownQuorum(view, { total: task.level, owners: 0 });
    return {
      begin: (timeoutMs, listener) => enqueueRequest(deps, { ...task, timeoutMs }, listener),
      writeOutcome: (out, outcome) => writeProposerReply(out, view, outcome, task),
    };
  });
}

const DONE = 0;
const FAILED = 1;
const DONE_WITH_REPLY = 3;
const ORIGIN_REJECTED = 4;
const UNDECIDED_UPDATE = 5;
/** Has the version that the patch has made, in place of a reply. */
const UNDECIDED_PATCH = 6;

/** Always set: Paxos counts only flushed votes. */
const IS_FLUSHED = 1;
const IS_CANCELLED = 2;
/** A patch has met a large value. */
const IS_LARGE = 4;
const GIVES_WAY = 8;

const IS_WRITE = 1;
const IS_DELETE = 2;
const HAS_TTL = 4;
const IS_HEDGE = 8;
const WITH_VALUE = 16;
/** Unless it is set, the origin is followed by the wait for a lock, and a step. That is so since folder format 11. */
const IS_PLAIN = 32;
const IS_UPDATE = 64;
const HAS_ORIGIN = 128;
/** A condition is encoded as the index of its kind. */
const CONDITIONS = ['none', 'absent', 'present', 'written-by', 'unchanged'] as const;

interface ForwardedTask extends Omit<LinearizableTask, 'timeoutMs'> {
  readonly epoch: Epoch;
  /** Whether the reply is to include the value, and not only its metadata. */
  readonly withValue: boolean;
}

function writeForwardedTask(out: ByteWriter, task: ForwardedTask): void {
  const { write, level, sent, origin, isHedge, waitMs = 0, withValue } = task;
  const isPlain = waitMs === 0 && write?.step === undefined;
  writeAddress(out, task);
  out.u8(
    (write === undefined ? 0 : IS_WRITE) |
      (write?.change.kind === 'delete' ? IS_DELETE : 0) |
      (write?.change.kind === 'update' ? IS_UPDATE : 0) |
      (write?.ttlMs === undefined ? 0 : HAS_TTL) |
      (isHedge ? IS_HEDGE : 0) |
      (withValue ? WITH_VALUE : 0) |
      (origin === undefined ? 0 : HAS_ORIGIN) |
      (isPlain ? IS_PLAIN : 0),
  );
  out.string(String(level)).varint(sent);
  if (origin !== undefined) out.varint(origin);
  if (!isPlain) writeStep(out.varint(waitMs), write?.step);
  if (write !== undefined) writeWrite(out, write);
}

/** Errors: DecodeError. */
function readForwardedTask(source: ByteReader, readUpdate: DecodeUpdate): ForwardedTask {
  const { epoch, partition, key } = readAddress(source);
  const flags = source.u8();
  const level = parseLevel(source.string(), 1);
  if (level === undefined) throw new DecodeError(`no quorum level, one of ${LEVEL_WORDS.join(', ')}`);
  const sent = source.varint() as Timestamp;
  const origin = (flags & HAS_ORIGIN) === 0 ? undefined : (source.varint() as Timestamp);
  const waitMs = (flags & IS_PLAIN) === 0 ? source.varint() : undefined;
  const step = (flags & IS_PLAIN) === 0 ? readStep(source) : undefined;
  const write =
    (flags & IS_WRITE) === 0 ? undefined : readWrite(source, flags, step, (input) => readUpdate(input, key));
  source.end();
  const [isHedge, withValue] = [(flags & IS_HEDGE) !== 0, (flags & WITH_VALUE) !== 0];
  return { epoch, partition, key, write, level, sent, origin, isHedge, waitMs, withValue };
}

function writeWrite(out: ByteWriter, { change, condition, ttlMs, idempotencyKey, tag }: LinearizableWrite): void {
  out.string(idempotencyKey).u32(tag);
  if (ttlMs !== undefined) out.varint(ttlMs);
  out.u8(CONDITIONS.indexOf(condition?.kind ?? 'none'));
  if (condition?.kind === 'written-by') writeDots(out, condition.dots);
  if (condition?.kind === 'unchanged') {
    const { hasValue, lastWrite, untilMs } = condition;
    out.u8(hasValue ? 1 : 0).varint(untilMs === undefined ? 0 : untilMs + 1);
    writeDots(out, lastWrite === undefined ? [] : [lastWrite]);
  }
  if (change.kind === 'delete') return;
  if (change.kind === 'update') {
    out.raw(change.input);
    return;
  }
  out.string(change.contentType).varint(change.meta.length);
  for (const [name, text] of change.meta) out.string(name).string(text);
  out.raw(change.value);
}

function readWrite(
  source: ByteReader,
  flags: number,
  step: LockStep | undefined,
  readUpdate: (input: Uint8Array) => Update,
): LinearizableWrite {
  const [idempotencyKey, tag] = [source.string(), source.u32()];
  const ttlMs = (flags & HAS_TTL) === 0 ? undefined : source.varint();
  const condition = readCondition(source);
  // The message's buffer is reused before the write is proposed.
  const update = (flags & IS_UPDATE) === 0 ? undefined : readUpdate(Uint8Array.from(source.rest()));
  const change = update ?? ((flags & IS_DELETE) === 0 ? readPut(source) : DELETE);
  return { change, condition, ttlMs, idempotencyKey, tag, step };
}

function readCondition(source: ByteReader): Condition | undefined {
  const kind = CONDITIONS[source.u8()];
  if (kind === undefined) throw new DecodeError('an unknown condition');
  if (kind === 'none') return undefined;
  if (kind === 'unchanged') {
    const [hasValue, until] = [source.u8() === 1, source.varint()];
    return { kind, hasValue, untilMs: until === 0 ? undefined : until - 1, lastWrite: readDots(source)[0] };
  }
  return kind === 'written-by' ? { kind, dots: readDots(source) } : { kind };
}

function writeDots(out: ByteWriter, dots: readonly Dot[]): void {
  out.varint(dots.length);
  for (const dot of dots) writeDot(out, dot);
}

function readDots(source: ByteReader): readonly Dot[] {
  return Array.from({ length: countIn(source) }, () => readDot(source));
}

/** Copies the value: the message's buffer is reused before the write is proposed. */
function readPut(source: ByteReader): Put {
  const contentType = source.string();
  const count = countIn(source);
  const meta = count === 0 ? [] : Array.from({ length: count }, () => [source.string(), source.string()] as const);
  return { kind: 'put', contentType, meta, value: Buffer.from(source.rest()) };
}

function countIn(source: ByteReader): number {
  const count = source.varint();
  if (count > source.remaining) throw new DecodeError('a list longer than the message');
  return count;
}

function writeProposerReply(out: ByteWriter, view: MembershipView, outcome: ProposerReply, task: ForwardedTask): void {
  const { write, withValue } = task;
  const isPatchReply = isPatchWrite(write);
  if ('proposed' in outcome) {
    const { dot, reply, version } = outcome.proposed;
    const hasVersion = version !== undefined && withValue && isPatchReply;
    writeDot(out.u8(hasVersion ? UNDECIDED_PATCH : UNDECIDED_UPDATE), dot);
    out.raw(hasVersion ? version : reply);
    return;
  }
  const cancelled = outcome.isCancelled === true ? IS_CANCELLED : 0;
  if ('nextOrigin' in outcome) {
    out.u8(ORIGIN_REJECTED).u8(cancelled).varint(outcome.nextOrigin);
    return;
  }
  const { verdict, current, quorum } = outcome;
  // The client of a conditional piece needs its ETag, and its reply only if it was refused.
  const needsVersion = isConditionalPiece(write) && verdict !== 'unneeded';
  const reply = outcome.reply?.length === 0 || needsVersion ? undefined : outcome.reply;
  const givesWay = outcome.givesWay === true ? GIVES_WAY : 0;
  out
    .u8(reply === undefined ? DONE : DONE_WITH_REPLY)
    .u8(VERDICTS.indexOf(verdict))
    .u8(IS_FLUSHED | cancelled | givesWay | (isPatchReply && hasLargeValue(outcome) ? IS_LARGE : 0));
  writeTimings(out.varint(quorum.required).varint(quorum.owners), view, quorum);
  // An update's reply makes the version unnecessary.
  if (reply !== undefined) out.raw(reply);
  if (current === undefined || reply !== undefined || verdict === 'locked') return;
  writeDot(out, current.dot);
  // The latest receipt is that of the version's own write. A retry may need one of the others.
  const returned = decodeVersion(withoutLockedWrite(current).version, verdict === 'repeated' ? undefined : 1);
  const hasValue = withValue || (write?.step !== undefined && returned.value.length <= COUNTER_BYTES_MAX);
  out.raw(encodeVersion(hasValue ? returned : { ...returned, value: NO_CONTENT.value }));
}

/** A step gets a value of this size unasked, since its refusal must tell why an increment has failed. */
const COUNTER_BYTES_MAX = 32;

/** No other node needs that, and it may be large. */
function withoutLockedWrite(current: Sibling): Sibling {
  const lock = lockOf(current);
  return lock?.write === undefined ? current : withLock(current, { ...lock, write: undefined });
}

/** Errors: the StoreError that the coordinator has sent; DecodeError. */
function readProposerReply(source: ByteReader, view: MembershipView): ProposerReply {
  const kind = source.u8();
  if (kind === FAILED) throw readForwardedError(source.rest());
  if (kind === UNDECIDED_UPDATE) return { proposed: { dot: readDot(source), reply: Uint8Array.from(source.rest()) } };
  if (kind === UNDECIDED_PATCH)
    return { proposed: { dot: readDot(source), reply: NO_CONTENT.value, version: Buffer.from(source.rest()) } };
  if (kind === ORIGIN_REJECTED)
    return { isCancelled: source.u8() === IS_CANCELLED, nextOrigin: source.varint() as Timestamp };
  const verdict = VERDICTS[source.u8()];
  if ((kind !== DONE && kind !== DONE_WITH_REPLY) || verdict === undefined) throw new DecodeError('an unknown outcome');
  const flags = source.u8();
  const [isCancelled, isLarge] = [(flags & IS_CANCELLED) !== 0, (flags & IS_LARGE) !== 0];
  const [required, owners] = [source.varint(), source.varint()];
  const quorum = { required, owners, fallbacks: 0, hedged: 0, ...readTimings(source, view) };
  if (kind === DONE_WITH_REPLY)
    return { verdict, current: undefined, quorum, isCancelled, isLarge, reply: Uint8Array.from(source.rest()) };
  const current = source.remaining === 0 ? undefined : { dot: readDot(source), version: Buffer.from(source.rest()) };
  return { verdict, current, quorum, isCancelled, isLarge, givesWay: (flags & GIVES_WAY) !== 0 };
}
