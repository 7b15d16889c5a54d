import type { ThrottledFlows } from '../../../admin/throttled-flows.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { type Demand, ITEM_COST, SMALL_COST_MAX } from './demand.ts';
import { Flow } from './flow.ts';
import { type Lateness, type LoopDeps, LoopMonitor } from './loop-monitor.ts';
import { PeerPace, type Running } from './peer-pace.ts';
import { BUSY_LEASE_MS, type Lease, Seats } from './seats.ts';
import { Turns } from './turns.ts';
import type { NewRequest, Permit, Waiting, WaitingRequest, Work } from './work.ts';
import { RULES } from './work-kinds.ts';

/** The interval of checking every waiting request. */
const SWEEP_MS = 50;
/** A wait that operators are told of. */
const LONG_WAIT_MS = 100;
/** This many waiting requests are no overload: they may be those of a few dozen clients that send one at a time. */
const SPARED_REQUESTS = 32;
/** An idle flow is forgotten after this time. */
const IDLE_FLOW_MS = 250;

/** `seatsMin` keeps a processor busy. */
const SMALL = { seatsMin: 32, creditPerRound: 1, isLongWork: false };
const BULK = { seatsMin: 16, creditPerRound: 16, isLongWork: true };
/** The cost of the bulk work that starts in one step of the tick budget. */
const BULK_STEP_COST = 64;
/**
 * Beside other flows, work with an aftermath keeps its seats for up to this multiple of its duration after its response.
 * Otherwise the last owner falls behind, with all messages to it.
 */
const AFTERMATH = 2;
/** The round trip within one machine may measure `min`. Beyond `max`, no more large values overlap from the start. */
const LINK_MS = { min: 2, max: 12 };
/** The share of the memory for bodies from which a flow's queue takes no further large ones. */
const BACKLOG_SHARE = { alone: 3 / 4, shared: 1 / 4 };

/** Made once: a stack would take a fifth of the time of a rejection, and rejections must be cheap. */
const OVERLOADED = new StoreError('overloaded', 'this node is overloaded: it cannot serve more requests in time', {
  outcome: 'not_applied',
});

export interface AdmissionDeps extends LoopDeps {
  readonly throttled: Pick<ThrottledFlows, 'note'>;
  /** The most small requests, and the most batch items, that hold seats. */
  readonly requestsMax: number;
}

interface Level {
  readonly seats: Seats;
  readonly turns: Turns;
}

const flowName = ({ kind, bucket }: Demand): string => `${RULES[kind].waitsWith ?? kind} ${bucket}`;

/**
 * Decides when the work of HTTP and Redis clients starts, and which requests are rejected (rule fair-admission).
 *
 * 1. Work takes seats by its cost. Small requests and bulk work have separate {@link Seats}, like the priority levels
 *    of Kubernetes' API Priority and Fairness, so a small request never waits for the end of a scan.
 * 2. Without a free seat, work waits in its {@link Flow}. Flows take {@link Turns}; one that is alone gets all seats.
 * 3. Bulk work and transactions also keep to the {@link PeerPace} of their flow, so what has started does not time out.
 * 4. Only a {@link NewRequest} is rejected, and only because of the queue of its own flow. `RULES` says when.
 */
export class AdmissionControl {
  /** The number of requests that were rejected because they had waited. */
  rejected = 0;
  private readonly small: Level;
  private readonly bulk: Level;
  /** Only flows that have recently had to wait, are paced, or whose work has cost more than its demand. */
  private readonly flows = new Map<string, Flow>();
  private readonly loop: LoopMonitor;
  private bulkStepCost = 0;
  private isDispatching = false;
  private isHeld = false;
  private sweptMs = 0;

  constructor(private readonly deps: AdmissionDeps) {
    const levelOf = ({ seatsMin, creditPerRound, isLongWork }: typeof SMALL, seatsMax: number): Level => ({
      seats: new Seats(seatsMin, seatsMax, isLongWork),
      turns: new Turns(creditPerRound),
    });
    this.loop = new LoopMonitor(deps, (lateness) => this.poll(lateness));
    this.small = levelOf(SMALL, deps.requestsMax);
    this.bulk = levelOf(BULK, deps.requestsMax * ITEM_COST);
  }

  /** Above this number of requests, some are rejected. */
  get limit(): number {
    const isOverloaded = [...this.flows.values()].some((flow) => flow.isOverloaded(this.loop.workedMs));
    return isOverloaded ? Math.floor(this.small.seats.limit) : this.deps.requestsMax;
  }

  /** Undefined if the work must wait. */
  tryAdmit(demand: Demand): Permit | undefined {
    const level = this.levelOf(demand);
    if (this.isHeld || !this.mayStart(level) || !level.turns.isEmpty) return undefined;
    const flow = demand.isPaced ? this.flowOf(demand) : this.knownFlow(demand);
    if (flow !== undefined && (flow.size > 0 || flow.pace.freeCost === 0)) return undefined;
    return this.newPermit(level, demand, flow);
  }

  /** Starts or rejects the request later. Call it only if {@link tryAdmit} has failed. */
  queueRequest(demand: Demand, work: NewRequest): void {
    const placeMs = this.deps.clock.monotonicMs();
    const flow = this.flowOf(demand);
    flow.addRequest({ demand, work, placeMs, sinceMs: this.loop.workedMs });
    this.levelOf(demand).turns.add(flow);
  }

  /** Starts the work, immediately or later. With its request's time as `placeMs`, it precedes later requests. */
  schedule(demand: Demand, work: Work, placeMs = this.deps.clock.monotonicMs()): void {
    const permit = this.tryAdmit(demand);
    if (permit !== undefined) return work.start(permit);
    const flow = this.flowOf(demand);
    flow.addBegun({ demand, work, placeMs, sinceMs: this.loop.workedMs });
    this.levelOf(demand).turns.add(flow);
  }

  /** Runs the task in its turn. */
  async run<T>(demand: Demand, task: () => Promise<T>): Promise<T> {
    const permit = await new Promise<Permit>((start) => this.schedule(demand, { start }));
    try {
      return await task();
    } finally {
      permit.release();
    }
  }

  /**
   * Rejects a request in advance if those that wait in its flow take much of the memory for bodies. `memoryCost`: the
   * cost of requests that would take all of it. Errors: `overloaded`.
   */
  checkBacklog(demand: Demand, memoryCost: number): void {
    const { alone, shared } = BACKLOG_SHARE;
    const share = alone + this.loop.sharing * (shared - alone);
    if ((this.knownFlow(demand)?.requestsCost ?? 0) <= share * memoryCost) return;
    this.report(demand, 'rejected', 0);
    throw this.countRejection();
  }

  /** Returns the error for a request that is rejected because of the load. */
  countRejection(): StoreError {
    this.rejected++;
    return OVERLOADED;
  }

  /** Makes room by rejecting the oldest request of the flow with most waiting work. False if none has several. */
  evict(error: StoreError): boolean {
    let heaviest: Flow | undefined;
    for (const flow of this.flows.values())
      if (flow.requestCount > 1 && flow.requestsCost > (heaviest?.requestsCost ?? 0)) heaviest = flow;
    const request = heaviest?.takeOldestRequest();
    if (request !== undefined) this.reject(request, error);
    return request !== undefined;
  }

  /** Until {@link resume}, work starts only at polls, so that the ticks between them are very short. */
  hold(): void {
    this.isHeld = true;
  }

  resume(): void {
    this.isHeld = false;
    this.dispatch();
  }

  /** @internal For {@link HeldSeats}. */
  released(held: HeldSeats, share: number, measuredCost: number): void {
    const { sharing, workedMs } = this.loop;
    if (held.paced !== undefined) {
      const { flow, running, cost } = held.paced;
      flow.pace.finish(running, share * cost);
      this[flow.level].turns.addReady(flow);
    }
    const keptMs = RULES[held.demand.kind].hasAftermath ? sharing * AFTERMATH * (workedMs - held.lease.fromMs) : 0;
    if (keptMs < 1) this.free(held, share, measuredCost);
    else this.deps.clock.after(Math.min(BUSY_LEASE_MS, keptMs), () => this.free(held, share, measuredCost));
  }

  /** @internal For {@link HeldSeats}. */
  ended({ demand, lease }: HeldSeats): void {
    this.knownFlow(demand)?.noteDuration(this.loop.workedMs - lease.fromMs);
  }

  private free({ demand, lease, count }: HeldSeats, share: number, measuredCost: number): void {
    this.levelOf(demand).seats.release(lease, share * count);
    (measuredCost > 0 ? this.flowOf(demand) : this.knownFlow(demand))?.noteCost(measuredCost);
    if (!this.isHeld) this.dispatch();
  }

  private levelOf({ kind }: Demand): Level {
    return this[RULES[kind].level];
  }

  private costOf({ cost }: Demand, flow: Flow | undefined): number {
    return Math.max(cost, flow?.measuredCost ?? 0);
  }

  private knownFlow(demand: Demand): Flow | undefined {
    return this.flows.size === 0 ? undefined : this.flows.get(flowName(demand));
  }

  private flowOf(demand: Demand): Flow {
    this.loop.keepAwake();
    let flow = this.knownFlow(demand);
    if (flow === undefined) {
      const { workedMs } = this.loop;
      flow = new Flow(workedMs, RULES[demand.kind].level, new PeerPace(workedMs, this.deps.waits.nearestPeerMs()));
      this.flows.set(flowName(demand), flow);
    }
    flow.usedMs = this.loop.workedMs;
    return flow;
  }

  private mayStart(level: Level): boolean {
    return level.seats.hasFree && (level === this.small || this.bulkStepCost < BULK_STEP_COST);
  }

  private newPermit(level: Level, demand: Demand, flow: Flow | undefined): Permit {
    const cost = this.costOf(demand, flow);
    if (level === this.bulk) {
      if (this.bulkStepCost === 0) void this.deps.tickBudget.nextStep().then(this.beginBulkStep);
      this.bulkStepCost += cost;
    }
    this.loop.noteWork(demand, cost);
    const count = this.seatsFor(demand, cost);
    const paced = demand.isPaced && flow !== undefined ? { flow, running: flow.pace.start(cost), cost } : undefined;
    return new HeldSeats(this, demand, level.seats.take(count), count, paced);
  }

  private seatsFor({ kind, steps = 1 }: Demand, cost: number): number {
    const { level, hasAftermath } = RULES[kind];
    // A flow of large reads pays their whole cost in turns, but one of them must not take all seats.
    if (level === 'small') return Math.min(Math.ceil(cost / steps), SMALL_COST_MAX);
    if (!hasAftermath) return cost;
    // Alone, large values overlap more the longer they wait for their link: with 10 ms, three of 1 MB do.
    const loneShare = 1 / (1 + Math.max(0, Math.min(LINK_MS.max, this.deps.waits.nearestPeerMs()) - LINK_MS.min));
    return Math.ceil(cost * Math.max(loneShare, this.loop.sharing));
  }

  private readonly beginBulkStep = (): void => {
    this.bulkStepCost = 0;
    if (!this.isHeld) this.dispatch();
  };

  /** Work that starts may release its seats at once, and queue further work. */
  private dispatch(): void {
    if (this.isDispatching) return;
    this.isDispatching = true;
    while (this.startNext(this.small) || this.startNext(this.bulk));
    this.isDispatching = false;
  }

  private startNext(level: Level): boolean {
    const flow = this.mayStart(level) ? level.turns.current() : undefined;
    if (flow === undefined) return false;
    const next = flow.takeBegun(this.loop.workedMs) ?? this.awaitedRequest(flow);
    if (next === undefined) return true;
    const { demand, work, sinceMs } = next;
    const waitedMs = this.loop.workedMs - sinceMs;
    level.turns.charge(flow, this.costOf(demand, flow));
    if (waitedMs >= LONG_WAIT_MS) this.report(demand, 'delayed', waitedMs);
    work.start(this.newPermit(level, demand, flow));
    return true;
  }

  /** Takes the next request. Undefined if it is too late for that. */
  private awaitedRequest(flow: Flow): Waiting | undefined {
    const request = flow.takeNextRequest(this.loop.workedMs);
    if (request === undefined || !flow.isTooLate(request, this.loop.workedMs)) return request;
    this.reject(request, this.countRejection());
    return undefined;
  }

  private reject({ demand, work, sinceMs }: WaitingRequest, error: StoreError): void {
    this.report(demand, 'rejected', this.loop.workedMs - sinceMs);
    work.reject(error);
  }

  private report({ bucket, kind }: Demand, event: 'delayed' | 'rejected', waitedMs: number): void {
    this.deps.throttled.note(bucket, RULES[kind].shownAs, event, waitedMs);
  }

  private poll(lateness: Lateness): void {
    this.adapt(this.small, lateness.small);
    this.adapt(this.bulk, lateness.bulk);
    if (this.flows.size > 0 || !this.small.seats.isUnused || !this.bulk.seats.isUnused) this.loop.keepAwake();
    if (this.loop.workedMs - this.sweptMs >= SWEEP_MS) this.sweep();
    this.dispatch();
  }

  private adapt({ seats, turns }: Level, isLate: boolean): void {
    const { workedMs, needForShortTicks } = this.loop;
    seats.poll(workedMs, { isLate, needsShortTicks: needForShortTicks > 1 / 2, isWanted: !turns.isEmpty });
  }

  private sweep(): void {
    const { flows } = this;
    const { workedMs } = this.loop;
    const elapsedMs = workedMs - this.sweptMs;
    this.sweptMs = workedMs;
    for (const [name, flow] of flows) {
      if (flow.pace.sweep(workedMs, elapsedMs)) this[flow.level].turns.addReady(flow);
      if (flow.size === 0 && flow.pace.isIdle && workedMs - flow.usedMs > IDLE_FLOW_MS) flows.delete(name);
    }
    const all = [...flows.values()];
    const waiting = all.filter(({ requestsCost }) => requestsCost > 0);
    const spared = Math.ceil(SPARED_REQUESTS / waiting.length);
    for (const request of all.flatMap((flow) => flow.takeOverdue(workedMs, elapsedMs, spared)))
      this.reject(request, this.countRejection());
  }
}

/** A power of two. */
const SHARE_STEPS = 64;

class HeldSeats implements Permit {
  private heldShare = 1;

  constructor(
    private readonly control: AdmissionControl,
    readonly demand: Demand,
    readonly lease: Lease,
    readonly count: number,
    readonly paced: { readonly flow: Flow; readonly running: Running; readonly cost: number } | undefined,
  ) {}

  release(measuredCost = 0): void {
    this.keepShare(0, measuredCost);
  }

  keepShare(share: number, measuredCost = 0): void {
    // Sums of seats must stay exact, or an idle node would never count as idle.
    const kept = Math.ceil(share * SHARE_STEPS) / SHARE_STEPS;
    const freed = this.heldShare - kept;
    if (freed <= 0) return;
    this.heldShare = kept;
    this.control.released(this, freed, measuredCost);
  }

  end(): void {
    this.control.ended(this);
    this.release();
  }
}
