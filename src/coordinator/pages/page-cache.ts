/** Decoded, these take about five times as much memory. */
const BYTES_MAX = 8 * 1024 * 1024;

/** An LRU cache of pages. They never change, and their names are never reused, so no entry can be stale. */
export class PageCache {
  /** The most recently used one is the last. */
  private readonly pages = new Map<string, Uint8Array>();
  private bytes = 0;

  get(name: string): Uint8Array | undefined {
    const page = this.pages.get(name);
    if (page !== undefined && this.pages.delete(name)) this.pages.set(name, page);
    return page;
  }

  /** Returns the cached bytes, which keep no larger buffer in memory. */
  add(name: string, bytes: Uint8Array): Uint8Array {
    const known = this.pages.get(name);
    if (known !== undefined) return known;
    const page = bytes.buffer.byteLength > 2 * bytes.length ? new Uint8Array(bytes) : bytes;
    this.pages.set(name, page);
    this.bytes += page.length;
    if (this.bytes > BYTES_MAX) this.evict();
    return page;
  }

  /** Evicts many at once: an iteration is slow to find the first entry after many deletes. */
  private evict(): void {
    for (const [name, { length }] of this.pages) {
      if (this.bytes <= (7 / 8) * BYTES_MAX) return;
      this.pages.delete(name);
      this.bytes -= length;
    }
  }
}
