/** One write and a later read. Times are in ms, by owner, in the reader's order. One object serves all runs. */
export interface Run {
  /** Not by owner, but at `w - 1`: how long the client waits before the write begins, for what it must read. */
  readonly preparedMs: Float64Array;
  /** When each owner shows the write, since the write began. */
  readonly visibleMs: Float64Array;
  /** When the client could know that this owner has the write on disk, since the write began. */
  readonly ackedMs: Float64Array;
  /** When the request reaches each owner, if it is sent immediately, since the read began. */
  readonly reachedMs: Float64Array;
  /** When the response arrives. */
  readonly repliedMs: Float64Array;
  /** How long the reader waits before it queries one more owner. */
  hedgeMs: number;
}

export interface LatencyModel {
  readonly n: number;
  draw(run: Run): void;
}

/** The fractions of reads that begin some time after a write was acknowledged. */
export interface ReadsAfter {
  /** They do not show the write. */
  readonly stale: number;
  /** They return the write, but must first write it back to owners that lack it (rule monotonic-reads). */
  readonly writtenBack: number;
}

/**
 * Staleness and latency for each r and w, by Monte Carlo simulation (probabilistically bounded staleness, PBS).
 *
 * With `w` the write is acknowledged at `a`, the w-th smallest of `ackedMs`. A read that begins `t` later sees the
 * write at owner i if `a + t + reachedMs[i] >= visibleMs[i]`. It is stale if none of the r owners sees it whose replies
 * come first. So with `missed = min(visibleMs[i] - reachedMs[i])` over these owners, the read is stale iff
 * `a + t < missed`.
 *
 * One simulation covers every r, w and t, because `a` depends on w alone, and `missed` on r alone.
 *
 * Source: Bailis, Venkataraman, Franklin, Hellerstein, Stoica: "Probabilistically Bounded Staleness for Practical
 * Partial Quorums" (VLDB 2012), sections 4.1 and 5.1.
 */
export class QuorumSimulation {
  readonly n: number;
  runs = 0;
  private readonly run: Run;
  private readonly acked: readonly Float64Array[];
  /** With the time before the write began. */
  private readonly written: readonly Float64Array[];
  private readonly replied: readonly Float64Array[];
  /** The earliest start of a read at which one, or all, of its r owners have the write; since the write began. */
  private readonly firstVisible: readonly Float64Array[];
  private readonly allVisible: readonly Float64Array[];

  constructor(
    private readonly model: LatencyModel,
    private readonly runsMax: number,
  ) {
    const { n } = model;
    const times = () => new Float64Array(n);
    const byCount = () => Array.from({ length: n }, () => new Float64Array(runsMax));
    this.n = n;
    this.run = {
      preparedMs: times(),
      visibleMs: times(),
      ackedMs: times(),
      reachedMs: times(),
      repliedMs: times(),
      hedgeMs: 0,
    };
    this.acked = byCount();
    this.written = byCount();
    this.replied = byCount();
    this.firstVisible = byCount();
    this.allVisible = byCount();
  }

  /** Simulates up to `count` more runs. False once `runsMax` is reached. */
  proceed(count: number): boolean {
    const end = Math.min(this.runsMax, this.runs + count);
    for (; this.runs < end; this.runs++) {
      this.model.draw(this.run);
      this.run.ackedMs.sort();
      for (let i = 0; i < this.n; i++) {
        put(this.acked[i], this.runs, at(this.run.ackedMs, i));
        put(this.written[i], this.runs, at(this.run.preparedMs, i) + at(this.run.ackedMs, i));
        this.read(i + 1);
      }
    }
    return this.runs < this.runsMax;
  }

  private read(r: number): void {
    const { visibleMs, reachedMs, repliedMs, hedgeMs } = this.run;
    const late = this.lateOf(r);
    let tookMs = 0;
    let first = Number.POSITIVE_INFINITY;
    let all = Number.NEGATIVE_INFINITY;
    for (let i = 0; i <= r && i < this.n; i++) {
      if (i === late) continue;
      const sentMs = i < r ? 0 : hedgeMs;
      tookMs = Math.max(tookMs, sentMs + at(repliedMs, i));
      const sinceMs = at(visibleMs, i) - at(reachedMs, i) - sentMs;
      first = Math.min(first, sinceMs);
      all = Math.max(all, sinceMs);
    }
    put(this.replied[r - 1], this.runs, tookMs);
    put(this.firstVisible[r - 1], this.runs, first);
    put(this.allVisible[r - 1], this.runs, all);
  }

  /** The owner that is not awaited: the hedge, or the slowest of the others if the hedge replies first. */
  private lateOf(r: number): number {
    const { repliedMs, hedgeMs } = this.run;
    let slowest = 0;
    for (let i = 1; i < r; i++) if (at(repliedMs, i) > at(repliedMs, slowest)) slowest = i;
    return r < this.n && hedgeMs + at(repliedMs, r) < at(repliedMs, slowest) ? slowest : r;
  }

  /** Reads with `r` that begin `afterMs` after a write with `w` was acknowledged. */
  readsAfter(r: number, w: number, afterMs: number): ReadsAfter {
    const acked = this.acked[w - 1];
    const first = this.firstVisible[r - 1];
    const all = this.allVisible[r - 1];
    if (acked === undefined || first === undefined || all === undefined) throw new RangeError(`r=${r}, w=${w}`);
    let stale = 0;
    let writtenBack = 0;
    for (let i = 0; i < this.runs; i++) {
      const beginsMs = at(acked, i) + afterMs;
      if (beginsMs < at(first, i)) stale++;
      else if (beginsMs < at(all, i)) writtenBack++;
    }
    return { stale: stale / this.runs, writtenBack: writtenBack / this.runs };
  }

  /** Latency percentiles of reads with `r`, provided that all owners have the same value. */
  readMs(r: number, ...shares: readonly number[]): readonly number[] {
    return this.quantiles(this.replied[r - 1], shares);
  }

  writeMs(w: number, ...shares: readonly number[]): readonly number[] {
    return this.quantiles(this.written[w - 1], shares);
  }

  private quantiles(all: Float64Array = new Float64Array(0), shares: readonly number[]): readonly number[] {
    const sorted = all.slice(0, this.runs).sort();
    return shares.map((share) => at(sorted, Math.max(0, Math.ceil(share * this.runs) - 1)));
  }
}

const at = (times: Float64Array, index: number): number => times[index] ?? Number.NaN;

function put(times: Float64Array | undefined, index: number, ms: number): void {
  if (times !== undefined) times[index] = ms;
}
