/** Decoded, these take up to five times as much memory. */
const BYTES_MAX = 8 * 1024 * 1024;
const ENTRY_BYTES = 256;

/** A cache of pages. They never change, and their names are never reused, so no entry can be stale. */
export class PageCache {
  private readonly pages = new Map<string, { readonly bytes: Uint8Array; wasUsed: boolean }>();
  private bytes = 0;

  get(name: string): Uint8Array | undefined {
    const page = this.pages.get(name);
    if (page !== undefined) page.wasUsed = true;
    return page?.bytes;
  }

  /** Returns the cached bytes, which are a copy if the page is a small part of a larger buffer. */
  add(name: string, page: Uint8Array): Uint8Array {
    const known = this.get(name);
    if (known !== undefined) return known;
    const bytes = page.buffer.byteLength > 2 * page.length ? new Uint8Array(page) : page;
    this.pages.set(name, { bytes, wasUsed: false });
    this.bytes += ENTRY_BYTES + bytes.length;
    if (this.bytes > BYTES_MAX) this.evict();
    return bytes;
  }

  /** Second-chance eviction, which costs less per read than LRU order. */
  private evict(): void {
    for (const [name, page] of this.pages) {
      if (this.bytes <= (7 / 8) * BYTES_MAX) return;
      this.pages.delete(name);
      if (page.wasUsed) this.pages.set(name, page);
      else this.bytes -= ENTRY_BYTES + page.bytes.length;
      page.wasUsed = false;
    }
  }
}
