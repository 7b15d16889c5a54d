import type { Clock } from '../../../platform/contracts/ports.ts';
import type { TickBudget } from '../../../platform/scheduling/tick-budget.ts';
import { Contention } from './contention.ts';
import type { Demand } from './demand.ts';
import { type LevelName, RULES } from './work-kinds.ts';

export const POLL_MS = 10;
/** A longer interval between two polls does not count in full: the process was paused. */
const WORK_MS_MAX = 100;
/**
 * How late the event loop may be. Long ticks are efficient, but a request waits for several of them, so only a flow
 * that is alone may cause them. The limit falls with the contention, and bulk work gives way first. Large values gain nothing from long
 * ticks, and a client that arrives later would wait behind all that were admitted, so they give way even if alone.
 */
const LATE_MS = { alone: 25, small: 5, bulk: 3 };
/** A loop that is idle for more of its time waits for slow links or disks. Fewer seats would help nobody. */
const IDLE_SHARE_MAX = { small: 0.5, bulk: 0.8 };
/** The time constant of the moving average of that share. */
const IDLE_MEAN_MS = 250;
/** If all peers are this far, short ticks would cost throughput, and hardly shorten a request. */
const FAR_MS = 25;

export interface LoopDeps {
  readonly clock: Clock;
  readonly tickBudget: TickBudget;
  readonly waits: NodeWaits;
}

/** Shows whether requests wait mostly for something else than the processor. */
export interface NodeWaits {
  /** How long the event loop has been idle so far. */
  idleMs(): number;
  /** The round trip to the nearest peer. */
  nearestPeerMs(): number;
}

/** Whether the node has more work of each level than it should. */
export type Lateness = Readonly<Record<LevelName, boolean>>;

/** Measures how late a timer fires. It polls only while it is kept awake, so that an idle node can sleep. */
export class LoopMonitor {
  /** The working time so far: that of polling, without pauses of the process. */
  workedMs = 0;
  /** How much other flows are active, which short ticks would help: from 0 to 1. */
  sharing = 0;
  /** The same, but 1 for large values. */
  needForShortTicks = 0;
  private isPolling = false;
  private isWanted = false;
  private polledMs = 0;
  private polledIdleMs = 0;
  private idleShare = 0;
  private latestHasAftermath = false;
  private readonly contention = new Contention();

  constructor(
    private readonly deps: LoopDeps,
    private readonly onPoll: (lateness: Lateness) => void,
  ) {}

  keepAwake(): void {
    this.isWanted = true;
    if (!this.isPolling) this.schedulePoll();
  }

  noteWork(demand: Demand, cost: number): void {
    this.keepAwake();
    if (demand.isPreliminary) return;
    this.contention.note(demand, cost);
    this.latestHasAftermath = RULES[demand.kind].hasAftermath;
  }

  private schedulePoll(): void {
    const { clock, waits } = this.deps;
    this.isPolling = true;
    this.isWanted = false;
    this.polledMs = clock.monotonicMs();
    this.polledIdleMs = waits.idleMs();
    const hasNearPeer = waits.nearestPeerMs() < FAR_MS;
    const degree = this.contention.degreeAt(this.polledMs);
    this.sharing = hasNearPeer ? degree : 0;
    this.needForShortTicks = hasNearPeer && this.latestHasAftermath ? 1 : this.sharing;
    clock.after(POLL_MS, () => this.poll());
  }

  private poll(): void {
    const { clock, tickBudget, waits } = this.deps;
    const nowMs = clock.monotonicMs();
    const tookMs = Math.max(POLL_MS, nowMs - this.polledMs);
    const elapsedMs = Math.min(tookMs, WORK_MS_MAX);
    this.workedMs += elapsedMs;
    this.idleShare += (elapsedMs / IDLE_MEAN_MS) * ((waits.idleMs() - this.polledIdleMs) / tookMs - this.idleShare);
    const isLate = (level: LevelName): boolean => {
      const need = this.idleShare < IDLE_SHARE_MAX[level] ? this.needForShortTicks : 0;
      return tookMs - POLL_MS > LATE_MS.alone + need * (LATE_MS[level] - LATE_MS.alone);
    };
    if (this.isWanted) this.schedulePoll();
    else this.isPolling = false;
    // Scans do not lengthen ticks. If there are too many, they wait for the tick budget instead.
    this.onPoll({ small: isLate('small'), bulk: isLate('bulk') || tickBudget.delayMs > LATE_MS.alone });
  }
}
