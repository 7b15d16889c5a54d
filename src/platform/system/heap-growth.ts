/**
 * With writes to a million keys, a node takes 160 MB at this setting, 177 MB at 50 %, and 215 MB or more with V8's own
 * rule (Node 26).
 */
const PERCENT_MIN = 30;
const PERCENT_MAX = 300;
/** The aim for the time between two major collections. Each takes about 0.1 s of processor time. */
const INTERVAL_MS = 4000;
/** A heap may always grow by {@link PERCENT_MIN}, but beyond that only by this much. */
const HEADROOM_BYTES_MAX = 128 << 20;

/**
 * Decides by how much the heap may outgrow its live objects before the next major collection.
 *
 * Little growth saves memory. But V8 counts buffers as growth, even short-lived ones: with large values it would mark
 * the whole heap several times a second. So the limit rises while major collections are frequent.
 */
export class HeapGrowth {
  percent = PERCENT_MIN;
  private collectedMs = Number.NEGATIVE_INFINITY;

  /** Call it after each major collection. */
  collected(nowMs: number, liveBytes: number): void {
    // Two collections in a row may be chance, so the limit at most doubles.
    const wanted = this.percent * Math.min(2, INTERVAL_MS / (nowMs - this.collectedMs));
    const affordable = Math.min(PERCENT_MAX, (100 * HEADROOM_BYTES_MAX) / liveBytes);
    this.percent = Math.round(Math.max(PERCENT_MIN, Math.min(wanted, affordable)));
    this.collectedMs = nowMs;
  }
}
