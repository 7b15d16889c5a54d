import type { Clock, Timer } from '../../../platform/contracts/ports.ts';
import { HEARTBEAT_MS } from '../failure-detection/failure-detector.ts';

const TICK_MS = 100;
export const TICKS_PER_HEARTBEAT = HEARTBEAT_MS / TICK_MS;

/**
 * The Raft machine's clock. An active group ticks regularly. In an idle one, the ticks since the last heartbeat pass
 * together with the next one. Then the machine's messages go into the same packets, and the process wakes up once for
 * both: wake-ups are most of what an idle node costs.
 */
export class RaftTicks {
  private timer: Timer | undefined;
  private lastMs: number;
  private isRunning = false;

  /** `pass` lets `ticks` pass, and returns whether the next ones can wait for the next heartbeat. */
  constructor(
    private readonly clock: Clock,
    private readonly pass: (ticks: number) => 'idle' | 'busy',
  ) {
    this.lastMs = clock.monotonicMs();
  }

  start(): void {
    this.isRunning = true;
    this.wait();
  }

  stop(): void {
    this.isRunning = false;
    this.timer?.cancel();
  }

  beat(): void {
    if (this.isRunning && this.timer === undefined) this.run();
  }

  private wait(): void {
    this.timer = this.clock.after(TICK_MS, () => {
      this.timer = undefined;
      this.run();
    });
  }

  /**
   * Lets the ticks since the last run pass, but at most those of one heartbeat. A paused process could not read the
   * leader's messages, so the pause must not count as the leader's silence (rule no-leases).
   */
  private run(): void {
    const nowMs = this.clock.monotonicMs();
    const passed = Math.round((nowMs - this.lastMs) / TICK_MS);
    this.lastMs = nowMs;
    const next = this.pass(Math.min(passed, TICKS_PER_HEARTBEAT));
    if (next === 'busy' && this.isRunning) this.wait();
  }
}
