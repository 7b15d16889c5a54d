/** Passes a time from one process of a machine to another, although each has a monotonic clock of its own. */
import type { Clock } from '../../platform/contracts/ports.ts';

/** One moment on the two clocks that all processes of a machine share. */
export interface MachineTime {
  /** Does not count while the machine is suspended. */
  readonly runningMs: number;
  /** May be set back. */
  readonly wallMs: number;
}

type OwnClock = Pick<Clock, 'monotonicMs' | 'wallMs'>;

const runningMs = (): number => Number(process.hrtime.bigint()) / 1e6;

/** Converts a past time of this process. A pause between the readings makes the result earlier, never later. */
export function toMachineTime(clock: OwnClock, monotonicMs: number): MachineTime {
  const now = { runningMs: runningMs(), wallMs: clock.wallMs() };
  const ageMs = clock.monotonicMs() - monotonicMs;
  return { runningMs: now.runningMs - ageMs, wallMs: now.wallMs - ageMs };
}

/** The reverse of {@link toMachineTime}. Either clock may have missed some time since, so the earlier result counts. */
export function fromMachineTime(clock: OwnClock, time: MachineTime): number {
  const nowMs = clock.monotonicMs();
  return nowMs - Math.max(runningMs() - time.runningMs, clock.wallMs() - time.wallMs);
}
