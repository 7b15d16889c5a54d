/**
 * Hinted handoff (Dynamo 4.6). While an owner is unreachable, other nodes keep its writes as *hints*, so that writes
 * still reach their quorum. `src/replication/coordinator/write/replication-machine.ts` decides on hints, and
 * `src/replication/replica/hints/` stores them. Here each node sends them to the owner once it is back, as ordinary
 * writes, and then removes them.
 */

import { jitteredBackoffMs } from '../../../core/backoff.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import { type DotSet, dotsIn } from '../../../core/causality/dot-set.ts';
import type { Member } from '../../../core/cluster/cluster-state.ts';
import { holdersOf } from '../../../core/cluster/ownership-change.ts';
import type { MemberNumber, ObjectKey } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { BackgroundJob, idle, type Progress } from '../../../platform/scheduling/background-job.ts';
import type { PacedJob } from '../../../platform/scheduling/pacer.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { ServingState } from '../../membership/serving-state.ts';
import { predateBucket } from '../../replica/deleted-buckets.ts';
import { hintKey } from '../../replica/hints/hint-format.ts';
import { type ReplicateDeps, sendRepair } from '../../replica/messages/replicate.ts';
import type { RepairDeps } from '../repair-deps.ts';
import { HintPruning } from './hint-pruning.ts';
import { OwnerClocks } from './owner-clocks.ts';

export interface DeliverDeps extends ReplicateDeps, RepairDeps<'store' | 'hints' | 'currentView'> {
  readonly servingState: Pick<ServingState, 'actor'>;
}

export interface HintedHandoffDeps
  extends DeliverDeps,
    RepairDeps<'clock' | 'pacer' | 'random' | 'logger' | 'detector'> {}

/** Poll interval for the targets of hints; and for new hints, while there are none. */
const POLL_MS = 250;
const IDLE_POLL_MS = 1000;
/** Jitter: nodes that see another one come back do not all start together. */
const START_SPREAD_MS = 500;
const BACKOFF = { firstMs: 100, maxMs: 5000, jitter: [0.5, 1] } as const;
/** Hints whose writes the owner already has need no message. They are removed in steps of this many. */
const KNOWN_PER_STEP = 32;
const PACE = { pauseMs: 5 };
/** The maximum number of hints in flight, to all targets together. */
const IN_FLIGHT_MAX = 16;
/** The rate at which one key is delivered to one target. */
const KEY_BYTES_PER_MS = 100;

/** The state of the delivery to one member. */
interface Target {
  /** Keys whose hint is in flight, or has failed and must wait. */
  readonly busy: Set<ObjectKey>;
  inFlight: number;
  failures: number;
  isAvailable: boolean;
  isResting: boolean;
  notBeforeMs: number;
}

/**
 * Delivers hints (rules durable-hints, paced-handoff): the oldest first, few at a time, fewer while requests are
 * served, and with exponential backoff if the owner is overloaded. A hint is removed only when its owner has it
 * durably, and only if it has not changed since (rule hint-until-durable).
 */
export class HintedHandoff extends BackgroundJob {
  private readonly ownerClocks: OwnerClocks;
  private pruning: HintPruning | undefined;
  private readonly targets = new Map<MemberNumber, Target>();
  /** The names of large hints that were just delivered. */
  private readonly resting = new Set<string>();
  private readonly pace: PacedJob;
  private inFlight = 0;
  private inFlightMax = 1;
  failures = 0;

  constructor(private readonly deps: HintedHandoffDeps) {
    super(deps.clock, () => this.poll());
    this.ownerClocks = new OwnerClocks(deps.calls, deps.clock);
    this.pace = deps.pacer.job(PACE);
  }

  /** Without anti-entropy, only hints can bring a write's dot to its owner, so they must keep all. */
  start(hasAntiEntropy: boolean): void {
    if (hasAntiEntropy) this.pruning = new HintPruning(this.deps);
    this.wake(POLL_MS * this.deps.random.next());
  }

  override stop(): void {
    super.stop();
    this.pruning?.stop();
  }

  private poll(): Progress {
    const { hints, currentView } = this.deps;
    const next = idle(hints.totals().length > 0 ? POLL_MS : IDLE_POLL_MS);
    const view = currentView();
    if (view === undefined) return next;
    hints.recheck();
    const totals = hints.totals();
    if (totals.length > 0) this.pruning?.wake();
    for (const { target } of totals) this.pollTarget(view, target);
    for (const target of this.targets.keys())
      if (!totals.some((kept) => kept.target === target)) this.done(view, target);
    return next;
  }

  private pollTarget(view: MembershipView, number: MemberNumber): void {
    const { clock, random, self } = this.deps;
    const nowMs = clock.monotonicMs();
    const target = this.targetOf(number);
    const member = view.state.members.find((one) => one.number === number);
    const isAvailable = this.isAvailable(view, number, member);
    if (isAvailable && !target.isAvailable) {
      target.failures = 0;
      target.notBeforeMs = nowMs + START_SPREAD_MS * random.next();
    }
    target.isAvailable = isAvailable;
    // The target may come back without its data folder, and then lacks the writes that its old clocks show.
    if (!isAvailable) this.ownerClocks.forget(number);
    else if (member !== undefined && member.id !== self) this.ownerClocks.refresh(view, member);
    this.deliverMore(number, target);
  }

  /**
   * Whether the target's hints can be delivered. An owner must hold an incarnation: without one its folder may be an
   * older copy, which is about to be rejected. If the target owns nothing any more, the current owners get its hints,
   * without waiting for it.
   */
  private isAvailable(view: MembershipView, number: MemberNumber, member: Member | undefined): boolean {
    const { self, detector, clock } = this.deps;
    if (member !== undefined && (member.id === self || detector.mayCoordinate(member.id, clock.monotonicMs())))
      return true;
    return !view.state.ownership.some((partition) => holdersOf(partition).includes(number));
  }

  private deliverMore(number: MemberNumber, target: Target): void {
    if (this.isStopped || !target.isAvailable || this.deps.clock.monotonicMs() < target.notBeforeMs) return;
    const { calls, hints, store } = this.deps;
    if (store.hasBacklog) return;
    this.inFlightMax = nextInFlightMax(this.inFlightMax, calls.stats().pending - this.inFlight + calls.serving);
    if (this.inFlight >= this.inFlightMax) return;
    this.pace.beginStep();
    let known = 0;
    for (const key of hints.deliveryOrder(number)) {
      if (target.busy.has(key) || this.resting.has(hintKey(number, key))) continue;
      if (this.removeIfKnown(number, key)) {
        if (++known < KNOWN_PER_STEP) continue;
        return this.deliverMoreSoon(number, target);
      }
      void this.deliver(number, target, key);
      if (this.inFlight >= this.inFlightMax) return;
    }
    // Failed hints are retried after all others: an unreadable one must not block the rest.
    if (target.inFlight === 0) target.busy.clear();
  }

  /** Removes the hint if the owner has got its writes from another node. False if not, or if it is unreadable. */
  private removeIfKnown(number: MemberNumber, key: ObjectKey): boolean {
    const { hints } = this.deps;
    try {
      const hint = hints.hint(number, key);
      if (hint === undefined) return false;
      // Unlike `dots`, the context still has the writes that were pruned.
      return this.ownerClocks.has(number, hint.partition, hint.container.context) && hints.delivered(hint);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return false;
    }
  }

  private deliverMoreSoon(number: MemberNumber, target: Target): void {
    if (target.isResting) return;
    target.isResting = true;
    this.deps.clock.after(this.pace.endStep(), () => {
      target.isResting = false;
      this.deliverMore(number, target);
    });
  }

  private async deliver(number: MemberNumber, target: Target, key: ObjectKey): Promise<void> {
    const { clock, random, hints } = this.deps;
    const bytes = hints.sizeOf(number, key);
    target.busy.add(key);
    target.inFlight++;
    this.inFlight++;
    let isDelivered = false;
    try {
      isDelivered = await deliverHint(this.deps, number, key);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
    }
    target.inFlight--;
    this.inFlight--;
    if (isDelivered) {
      target.failures = 0;
      target.busy.delete(key);
      this.rest(hintKey(number, key), bytes);
    } else {
      this.failures++;
      target.notBeforeMs = clock.monotonicMs() + jitteredBackoffMs(BACKOFF, target.failures++, random.next());
    }
    this.deliverMore(number, target);
  }

  /** A hint is sent whole, and a busy set gets the next one at once while some coordinator does not reach the target. */
  private rest(name: string, bytes: number): void {
    const restMs = Math.min(BACKOFF.maxMs, bytes / KEY_BYTES_PER_MS);
    if (restMs < POLL_MS || this.isStopped) return;
    this.resting.add(name);
    this.deps.clock.after(restMs, () => this.resting.delete(name));
  }

  private targetOf(number: MemberNumber): Target {
    let target = this.targets.get(number);
    if (target === undefined) {
      target = { busy: new Set(), inFlight: 0, failures: 0, isAvailable: false, isResting: false, notBeforeMs: 0 };
      this.targets.set(number, target);
    }
    return target;
  }

  private done(view: MembershipView, number: MemberNumber): void {
    this.targets.delete(number);
    this.ownerClocks.forget(number);
    const target = view.state.members.find((member) => member.number === number)?.id;
    this.deps.logger.info({ target, delivered: this.deps.hints.removed }, 'hints delivered');
  }
}

/** Congestion control: one more hint in flight while the node is idle, otherwise half as many, but at least one. */
export function nextInFlightMax(current: number, foreground: number): number {
  return foreground > 0 ? Math.max(1, Math.floor(current / 2)) : Math.min(IN_FLIGHT_MAX, current + 1);
}

const DELIVERY_MS = 2000;
/** A hint can have a dot for each write of its key. 4,096 take the owner 3 ms; far more would not fit into a frame. */
const DOTS_PER_MESSAGE = 4096;

/**
 * Sends one hint to its owner, or to all current owners if that one no longer owns the partition (rule
 * hints-follow-owners), and removes it once they have it durably. The merge is idempotent, so it may be sent twice.
 * Returns false if the hint stays. Errors: storage-failed.
 */
export async function deliverHint(deps: DeliverDeps, target: MemberNumber, key: ObjectKey): Promise<boolean> {
  const { hints, store, currentView } = deps;
  const hint = hints.hint(target, key);
  const view = currentView();
  if (hint === undefined) return true;
  if (view === undefined) return false;
  // An incarnation comes through the metadata log, so a node that has one has seen all changes before its start.
  const isViewCurrent = deps.servingState.actor !== undefined;
  if (hint.sequence !== 0) await store.durable(hint.sequence, view.state.settings.durability);
  const owners = view.allOwnersOf(hint.partition);
  const recipients = owners.filter(({ number }) => number === target);
  const { partition } = hint;
  // Owners would for ever reject values from before their bucket became linearizable, so only the dots are sent.
  const isObsolete = isViewCurrent && predateBucket(view.state, key, hint.container.siblings);
  const container = isObsolete ? { ...hint.container, siblings: [] } : hint.container;
  for (const dots of piecesOf(hint.dots)) {
    // Each message has the whole container: a dot needs the effect of its write, even if an earlier message was lost.
    const message = { epoch: view.epoch, partition, key, dots, container, isHintDelivery: true };
    const sent = (recipients.length > 0 ? recipients : owners).map(
      ({ id }) => new Promise<string | undefined>((done) => sendRepair(deps, id, message, DELIVERY_MS, done)),
    );
    if ((await Promise.all(sent)).some((failure) => failure !== undefined)) return false;
  }
  hints.delivered(hint);
  return true;
}

function* piecesOf(dots: DotSet): Generator<readonly Dot[], void> {
  let piece: Dot[] = [];
  for (const dot of dotsIn(dots)) {
    if (piece.length === DOTS_PER_MESSAGE) {
      yield piece;
      piece = [];
    }
    piece.push(dot);
  }
  yield piece;
}
