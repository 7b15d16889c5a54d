import { Fifo } from '../../../core/fifo.ts';
import { ITEM_COST } from './demand.ts';
import type { PeerPace } from './peer-pace.ts';
import type { Waiting, WaitingRequest } from './work.ts';
import { type LevelName, longestWaitMs, RULES } from './work-kinds.ts';

/** How long a request may wait in a long queue: half of the usual timeout of clients. */
export const QUEUE_TIMEOUT_MS = 1000;
/** A client that has closed its connection, and whose small request has waited for this long, has given up. */
export const GIVE_UP_MS = 250;
/** An overload is over this long after its last sign. */
const OVERLOAD_MS = 250;
/** The weight of one response in the moving averages. */
const MEAN_WEIGHT = 1 / 8;

/**
 * The queue of one bucket and kind of work. Times are working time.
 *
 * It is served in order, unless it is *overloaded*: clients give up, or it has more requests than can start before
 * their timeout. In order, every response would then be late, so the newest request starts first (adaptive LIFO).
 * The others still wait for their timeout. If they were rejected at once, their retries would occupy the node.
 */
export class Flow {
  /** What the flow may still start in its turn. Negative after work that cost more than was left. */
  credit = 0;
  isInRound = false;
  /** The number of its entries in the order of arrivals. */
  arrivals = 0;
  /** The cost of the waiting requests. */
  requestsCost = 0;
  /** The mean of what recent work has cost. Neither the size of a response nor a script's time is known in advance. */
  private meanCost = 0;
  private meanDurationMs: number | undefined;
  private overloadedMs = Number.NEGATIVE_INFINITY;
  /** The cost of the requests that have started in about the last {@link QUEUE_TIMEOUT_MS}. */
  private startedCost = 0;
  private readonly requests = new Fifo<WaitingRequest>();
  private readonly begun = new Fifo<Waiting>();

  constructor(
    public usedMs: number,
    readonly level: LevelName,
    readonly pace: PeerPace,
  ) {}

  /** How many pieces of work may take a turn now, at most. */
  get readyCount(): number {
    return Math.min(this.size, Math.ceil(this.pace.freeCost / ITEM_COST));
  }

  get size(): number {
    return this.requests.size + this.begun.size;
  }

  get requestCount(): number {
    return this.requests.size;
  }

  get measuredCost(): number {
    return Math.floor(this.meanCost);
  }

  noteCost(cost: number): void {
    this.meanCost += MEAN_WEIGHT * (cost - this.meanCost);
  }

  noteDuration(ms: number): void {
    const meanMs = this.meanDurationMs ?? ms;
    this.meanDurationMs = meanMs + MEAN_WEIGHT * (ms - meanMs);
  }

  addRequest(request: WaitingRequest): void {
    this.requests.push(request);
    this.requestsCost += request.demand.cost;
  }

  addBegun(work: Waiting): void {
    this.begun.push(work);
  }

  /** Undefined if a new request is next. */
  takeBegun(nowMs: number): Waiting | undefined {
    if (this.isOverloaded(nowMs)) return this.begun.shift();
    const requestMs = this.requests.first?.placeMs ?? Number.POSITIVE_INFINITY;
    return (this.begun.first?.placeMs ?? 0) <= requestMs ? this.begun.shift() : undefined;
  }

  takeNextRequest(nowMs: number): WaitingRequest | undefined {
    const request = this.removed(this.isOverloaded(nowMs) ? this.requests.pop() : this.requests.shift());
    this.startedCost += request?.demand.cost ?? 0;
    return request;
  }

  takeOldestRequest(): WaitingRequest | undefined {
    return this.removed(this.requests.shift());
  }

  isOverloaded(nowMs: number): boolean {
    return nowMs - this.overloadedMs < OVERLOAD_MS;
  }

  /** Whether the request's own limit is reached, or its client has given up. Half-closing alone does not show that. */
  isTooLate({ demand: { kind }, work, sinceMs }: WaitingRequest, nowMs: number): boolean {
    if (nowMs - sinceMs >= longestWaitMs(kind, work.timeoutMs(), work.defaultTimeoutMs, this.meanDurationMs))
      return true;
    if (!work.isClientClosed()) return false;
    const giveUpMs = RULES[kind].level === 'small' ? GIVE_UP_MS : QUEUE_TIMEOUT_MS;
    if (work.unseenMs + nowMs - sinceMs >= giveUpMs) this.overloadedMs = nowMs;
    return this.isOverloaded(nowMs);
  }

  /** Removes the requests that have waited for too long. The newest `spared` have only their own limit. */
  takeOverdue(nowMs: number, elapsedMs: number, spared: number): readonly WaitingRequest[] {
    this.startedCost *= Math.exp(-elapsedMs / QUEUE_TIMEOUT_MS);
    let surplus = this.requests.size - spared;
    const overdue = this.requests.extract((request) => {
      const waitedMs = nowMs - request.sinceMs;
      const isShed = surplus-- > 0 && RULES[request.demand.kind].isShed;
      if (!isShed || waitedMs < QUEUE_TIMEOUT_MS) return this.isTooLate(request, nowMs);
      if (this.requestsCost > this.startedCost) this.overloadedMs = nowMs;
      return true;
    });
    for (const request of overdue) this.removed(request);
    return overdue;
  }

  private removed(request: WaitingRequest | undefined): WaitingRequest | undefined {
    this.requestsCost -= request?.demand.cost ?? 0;
    return request;
  }
}
