const PERIODS = 3;
const SAMPLES_PER_PERIOD = 5;
const SAMPLE_MS = 1000;
/** A late sample stands in for those that were missed, but one long pause must not reach into all periods. */
const REPEATS_MAX = 3;

/** A measure's means in three consecutive periods, of about five seconds each. */
export interface Level {
  /** The lowest mean, which one burst cannot raise. 0 until there are samples for all periods. */
  readonly sustained: number;
  /** The higher mean of the last two periods. */
  readonly recent: number;
}

export const NO_LEVEL: Level = { sustained: 0, recent: 0 };

/** The {@link Level} of a measure that is sampled about once a second. */
export class RecentLevel {
  level = NO_LEVEL;
  /** The newest first. */
  private readonly samples: { readonly value: number; readonly forMs: number }[] = [];

  get isComplete(): boolean {
    return this.samples.length === PERIODS * SAMPLES_PER_PERIOD;
  }

  /** `forMs`: the time that the sample covers. */
  add(value: number, forMs: number): void {
    const repeats = Math.min(REPEATS_MAX, Math.max(1, Math.round(forMs / SAMPLE_MS)));
    for (let i = 0; i < repeats; i++) this.samples.unshift({ value, forMs: forMs / repeats });
    this.samples.splice(PERIODS * SAMPLES_PER_PERIOD);
    const means = Array.from({ length: PERIODS }, (_, period) => this.meanOf(period));
    this.level = { sustained: this.isComplete ? Math.min(...means) : 0, recent: Math.max(...means.slice(0, 2)) };
  }

  private meanOf(period: number): number {
    let [sum, totalMs] = [0, 0];
    for (const { value, forMs } of this.samples.slice(period * SAMPLES_PER_PERIOD, (period + 1) * SAMPLES_PER_PERIOD)) {
      sum += value * forMs;
      totalMs += forMs;
    }
    return totalMs === 0 ? 0 : sum / totalMs;
  }
}
