export const HEARTBEAT_MS = 250;
/** After this time without a heartbeat, a process gets no new connections. */
const SILENT_MS = 1000;
/** A silent process that neither runs nor waits for a processor or a disk is stopped or deadlocked. */
const IDLE_MS_MAX = 10_000;
/** A silent process that works may be collecting garbage or swapping, but after this time it is in an endless loop. */
const BUSY_MS_MAX = 60_000;
/** The same limit while it opens its data folder: a restart would only repeat that work. */
const STARTING_MS_MAX = 30 * 60_000;

export type Liveness = 'responsive' | 'silent' | 'hung';

/**
 * Tells from its heartbeats whether a child process hangs. Time is counted in checks, not read from a clock: while the
 * whole machine is paused no check runs, so the pause does not count as silence. Readiness plays no part, since a process
 * that is drained, or has lost its peers, still sends heartbeats.
 */
export class HangDetector {
  silentMs = 0;
  private idleMs = 0;
  private hasStarted = false;
  private isHung = false;

  /** `isWorking`: whether the process has worked since the previous call. Called only during silence. */
  constructor(private readonly isWorking: () => boolean) {}

  heartbeat(hasStarted: boolean): void {
    this.silentMs = 0;
    this.idleMs = 0;
    this.hasStarted = hasStarted;
  }

  /** Call it every {@link HEARTBEAT_MS}. `hung` is final. */
  check(): Liveness {
    if (this.isHung) return 'hung';
    this.silentMs += HEARTBEAT_MS;
    if (this.silentMs <= SILENT_MS) return 'responsive';
    this.idleMs = this.isWorking() ? 0 : this.idleMs + HEARTBEAT_MS;
    this.isHung = this.idleMs >= IDLE_MS_MAX || this.silentMs >= (this.hasStarted ? BUSY_MS_MAX : STARTING_MS_MAX);
    return this.isHung ? 'hung' : 'silent';
  }
}
