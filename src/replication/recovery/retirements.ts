/**
 * Prunes version vectors: retires the actors of previous incarnations, so that clocks do not grow with every restart
 * (rule agreed-retirement). The leader of the metadata group queries every member in three rounds which writes it has
 * of the actors under which a restarted member wrote before:
 *
 *     query    a member and an incarnation -> what flushed clocks and hints hold of its actors up to that one
 *     promise  the same, with the entries that all owners reported -> the same, once the member has durably promised
 *              to accept no others
 *     query    again, after all have promised: the entries are still all that there is
 *
 * The third round is needed because a hint may reach a fallback that has not promised yet, and then be delivered to an
 * owner that has. The owner had not reported the write, the fallback no longer has it, and both would agree without it.
 *
 * This is maintenance, on which nothing depends. If anything is wrong, above all if a node is unreachable, it is
 * skipped until the next attempt.
 */

import { type ByteReader, ByteWriter, DecodeError, tryDecode } from '../../core/bytes.ts';
import { actorIncarnation, INCARNATIONS } from '../../core/causality/dot.ts';
import { type DotSet, restrictedTo, withoutFloors } from '../../core/causality/dot-set.ts';
import {
  agreementOf,
  equalPartitionDots,
  type PartitionDots,
  type Retirement,
  type RetiringDots,
  readPartitionDots,
  withinBytes,
  writePartitionDots,
} from '../../core/causality/retirement.ts';
import { firstRaftId, type Member } from '../../core/cluster/cluster-state.ts';
import type { MemberIncarnation } from '../../core/cluster/command.ts';
import { formerMembers, hasEnded } from '../../core/cluster/member-status.ts';
import { isOwnershipStable } from '../../core/cluster/ownership-change.ts';
import {
  type Epoch,
  epoch,
  type LogIndex,
  logIndex,
  type MemberNumber,
  memberNumber,
  type Partition,
} from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { RequestHandler } from '../../platform/rpc/incoming.ts';
import { defineMethod } from '../../platform/rpc/method.ts';
import { BackgroundJob, idle, type Progress } from '../../platform/scheduling/background-job.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import { queryMembers } from '../membership/query-members.ts';
import { COMMAND_BYTES_MAX } from '../membership/raft-group/command-codec.ts';
import type { ServingState } from '../membership/serving-state.ts';
import type { RepairDeps } from '../repair/repair-deps.ts';
import { hintedDots, type PreviousIncarnations } from './previous-incarnations.ts';

export const RETIREMENT = defineMethod('retirement', 24);

export interface RetirementRequest {
  readonly member: MemberNumber;
  /** The actors with this incarnation or a lower one. */
  readonly floor: LogIndex;
  /** Undefined: only a query, without a promise. */
  readonly entries: PartitionDots | undefined;
}

export type RetirementReply =
  | { readonly kind: 'refused'; readonly reason: string }
  | (RetiringDots & {
      readonly kind: 'writes';
      /** The epoch of the responder's view, which determines the owners. */
      readonly epoch: Epoch;
      readonly incarnation: LogIndex;
    });

export interface RetirementHandlerDeps extends RepairDeps<'self' | 'store' | 'hints' | 'currentView'> {
  readonly previous: PreviousIncarnations;
  readonly servingState: ServingState;
  readonly hasAllData: (partition: Partition) => boolean;
}

export interface RetirementsDeps
  extends RetirementHandlerDeps,
    RepairDeps<'calls' | 'clock' | 'random' | 'logger' | 'detector'> {
  readonly isLeader: () => boolean;
  readonly propose: (
    retirement: Retirement & { readonly lives: readonly MemberIncarnation[] },
    timeoutMs: number,
  ) => Promise<void>;
  /** The interval between two attempts, with ±50 % jitter. Default: {@link POLL_MS}. */
  readonly pollMs?: number | undefined;
}

/** Long, since clocks grow only by an entry per partition and restart. */
const POLL_MS = 30_000;
const CALL_MS = 5000;
/** Half of the maximum size of a command. Beyond it, the older actors are retired first. */
const ENTRIES_BYTES_MAX = COMMAND_BYTES_MAX / 2;
/** A node with more hints, or larger ones, rejects the request. They are being delivered, so a retry succeeds. */
const HINTS_MAX = 1000;
const HINT_BYTES_MAX = 8 << 20;

/** The leader's side: periodically tries to retire the previous incarnations of each member that has restarted or left. */
export class Retirements extends BackgroundJob {
  /** The former members of which no owner has a write that is not retired. */
  private readonly finished = new Set<MemberNumber>();

  constructor(private readonly deps: RetirementsDeps) {
    super(deps.clock, () => this.poll());
  }

  start(): void {
    this.wake(this.nextPollMs());
  }

  private nextPollMs(): number {
    const { random, pollMs = POLL_MS } = this.deps;
    return pollMs * (0.5 + random.next());
  }

  private async poll(): Promise<Progress> {
    try {
      const view = this.deps.currentView();
      if (view !== undefined && this.deps.isLeader() && this.areAllUp(view)) {
        for (const member of view.state.members)
          if (hasRestarted(view, member)) await this.retire(view, member.id, member.number, logIndex(member.grant - 1));
        for (const number of formerMembers(view.state))
          if (!this.finished.has(number)) await this.retireFormer(view, number);
      }
    } catch (error) {
      // A failed store or a violated invariant ends the process by itself.
      if (!(error instanceof StoreError)) throw error;
      this.deps.logger.info({ reason: error.message }, 'could not retire the clock entries of earlier starts');
    }
    return idle(this.nextPollMs());
  }

  private areAllUp({ state }: MembershipView): boolean {
    const { self, detector, clock } = this.deps;
    const nowMs = clock.monotonicMs();
    if (!isOwnershipStable(state)) return false;
    return state.members.every(({ id, state: is }) => is === 'active' && (id === self || detector.isUp(id, nowMs)));
  }

  /**
   * A member that was lost may have taken writes with it that contexts still name. Only a floor lets these go. It ends at
   * the member's last known actor, and no higher: after a recovery, a later member may get the same number.
   */
  private async retireFormer(view: MembershipView, member: MemberNumber): Promise<void> {
    const all = await this.collectAgreement(view, { member, floor: logIndex(INCARNATIONS - 1), entries: undefined });
    if (all === undefined) return;
    const lastOf = (dots: DotSet): number =>
      Math.max(0, ...withoutFloors(dots).map(({ actor }) => actorIncarnation(actor)));
    const last = Math.max(0, ...Array.from(all.values(), lastOf));
    if (last <= (view.state.retirements.get(member)?.floor ?? 0)) this.finished.add(member);
    else await this.retire(view, `former member ${member}`, member, logIndex(last));
  }

  private async retire(view: MembershipView, id: string, member: MemberNumber, upTo: LogIndex): Promise<void> {
    const { logger } = this.deps;
    const previous = { member, floor: upTo };
    const all = await this.collectAgreement(view, { ...previous, entries: undefined });
    if (all === undefined) return;
    const within = withinBytes({ ...previous, entries: all }, ENTRIES_BYTES_MAX);
    if (within === undefined)
      return logger.info({ member: id }, 'could not retire the clock entries of an earlier start: they are too large');
    const { floor, entries } = within;
    for (const promise of [entries, undefined]) {
      const current = await this.collectAgreement(view, { member, floor, entries: promise });
      if (current === undefined || !equalPartitionDots(current, entries) || this.isStopped) return;
    }
    const lives = view.state.members.map((one) => ({ member: one.number, grant: one.grant }));
    await this.deps.propose({ member, floor, entries, lives }, CALL_MS);
    logger.info({ member: id, floor }, 'retired the clock entries of earlier starts');
  }

  /** The actors' writes that all owners have. Undefined if owners differ, a hint has more, or a member is silent. */
  private async collectAgreement(view: MembershipView, request: RetirementRequest): Promise<PartitionDots | undefined> {
    const { members, ownership } = view.state;
    if (this.isStopped) return undefined;
    const out = new ByteWriter();
    writeRetirementRequest(out, request);
    const replies = await queryMembers(this.deps, members, {
      method: RETIREMENT,
      body: out.view(),
      withinMs: CALL_MS,
      own: () => handleRetirement(this.deps, request),
      read: (body) => tryDecode(() => readRetirementReply(body)),
    });
    const writes = new Map<MemberNumber, RetiringDots>();
    for (const [i, { id, number, grant: incarnation }] of members.entries()) {
      const one = replies[i];
      const reply = one !== undefined && 'reply' in one ? one.reply : undefined;
      if (reply?.kind !== 'writes' || reply.epoch !== view.epoch || reply.incarnation !== incarnation) {
        const reason = reply?.kind === 'refused' ? reply.reason : 'no answer, or one of another start or epoch';
        this.deps.logger.debug(
          { member: id, reason },
          'the owners have not agreed on retiring the clock entries of earlier starts',
        );
        return undefined;
      }
      writes.set(number, reply);
    }
    const agreement = agreementOf(
      writes,
      ownership.map(({ owners }) => owners),
    );
    if (agreement.kind === 'agreed') return agreement.entries;
    this.deps.logger.debug(
      { ...agreement },
      'the owners have not agreed on retiring the clock entries of earlier starts',
    );
    return undefined;
  }
}

/** Whether the member has started more than once since its last retirement, as any readmitted one has. */
function hasRestarted({ state }: MembershipView, { number, grant: incarnation, starts, raft }: Member): boolean {
  const retired = state.retirements.get(number);
  return retired === undefined ? starts.length > 1 || raft !== firstRaftId(number) : incarnation > retired.floor + 1;
}

export function retirementHandler(deps: RetirementHandlerDeps): RequestHandler {
  return async (body, request) => {
    const out = new ByteWriter();
    writeRetirementReply(out, await handleRetirement(deps, readRetirementRequest(body)));
    request.reply(out.view());
  };
}

/** The member's side. It replies once its promise and the reported writes are flushed (rule sync-flushed-only). */
export async function handleRetirement(
  deps: RetirementHandlerDeps,
  request: RetirementRequest,
): Promise<RetirementReply> {
  const { self, store, hints, previous, servingState } = deps;
  const view = deps.currentView();
  if (view === undefined) return rejected('the cluster state is not known yet');
  const { member, floor, entries } = request;
  const problem = retirementProblem(deps, view, request);
  if (problem !== undefined || servingState.actor === undefined) return rejected(problem ?? 'no incarnation yet');
  const incarnation = actorIncarnation(servingState.actor);
  if (entries !== undefined) previous.promise({ member, floor, entries });
  const inClocks = view
    .partitionsOf(self)
    .map((partition) => [partition, restrictedTo(store.causalClock(partition), member, floor)] as const)
    .filter(([, dots]) => dots.length > 0);
  const inHints = hintedDots(hints, member, floor);
  // An unreadable hint may have writes of these actors, so the retirement waits while the error may be temporary.
  // After that it is safe to ignore the hint: if it is ever read again, the owners reject its writes.
  if (hints.damaged.mayBeReadLater) return rejected('hints that cannot be read now');
  await store.durable(store.lastSequence, 'flush');
  return { kind: 'writes', epoch: view.epoch, incarnation, inClocks: new Map(inClocks), inHints };
}

/** Why this node cannot report on these actors now. */
function retirementProblem(
  { self, hints, servingState, hasAllData }: RetirementHandlerDeps,
  view: MembershipView,
  { member, floor }: RetirementRequest,
): string | undefined {
  const own = view.member(self);
  if (servingState.actor === undefined || own?.grant !== actorIncarnation(servingState.actor))
    return 'this node does not hold its latest grant';
  if (!hasEnded(view.state, member, floor)) return `member ${member} has not started again, as far as is known`;
  if ((view.state.retirements.get(member)?.floor ?? 0) >= floor) return 'these actors are retired already';
  if (hints.count > HINTS_MAX || hints.bytes > HINT_BYTES_MAX)
    return `${hints.count} hints of ${hints.bytes} bytes to be delivered first`;
  return view.partitionsOf(self).every(hasAllData) ? undefined : 'catching up, or damaged records';
}

const rejected = (reason: string): RetirementReply => ({ kind: 'refused', reason });

const QUERY = 0;
const PROMISE = 1;

export function writeRetirementRequest(out: ByteWriter, { member, floor, entries }: RetirementRequest): void {
  out
    .u8(entries === undefined ? QUERY : PROMISE)
    .varint(member)
    .varint(floor);
  if (entries !== undefined) writePartitionDots(out, entries);
}

export function readRetirementRequest(source: ByteReader): RetirementRequest {
  const kind = source.u8();
  if (kind > PROMISE) throw new DecodeError(`a question of kind ${kind}`);
  const member = memberNumber(source.varint());
  const floor = logIndex(source.varint());
  const request = { member, floor, entries: kind === QUERY ? undefined : readPartitionDots(source) };
  source.end();
  return request;
}

const REJECTED = 0;
const WRITES = 1;

function writeRetirementReply(out: ByteWriter, reply: RetirementReply): void {
  if (reply.kind === 'refused') {
    out.u8(REJECTED).string(reply.reason);
    return;
  }
  out.u8(WRITES).varint(reply.epoch).varint(reply.incarnation);
  writePartitionDots(out, reply.inClocks);
  writePartitionDots(out, reply.inHints);
}

export function readRetirementReply(source: ByteReader): RetirementReply {
  const kind = source.u8();
  if (kind > WRITES) throw new DecodeError(`an answer of kind ${kind}`);
  const reply: RetirementReply = kind === REJECTED ? { kind: 'refused', reason: source.string() } : readWrites(source);
  source.end();
  return reply;
}

function readWrites(source: ByteReader): RetirementReply {
  const at = epoch(source.varint());
  const incarnation = logIndex(source.varint());
  return {
    kind: 'writes',
    epoch: at,
    incarnation,
    inClocks: readPartitionDots(source),
    inHints: readPartitionDots(source),
  };
}
