import { type CacheEntry, SecondChanceCache } from '../../../core/second-chance-cache.ts';

/** Decoded, these take up to five times as much memory. */
const BYTES = { sizeMax: 8 * 1024 * 1024, evictedSize: 1024 * 1024 };
const ENTRY_BYTES = 256;

/** A cache of pages. They never change, and their names are never reused, so no entry can be stale. */
export class PageCache {
  private readonly pages = new SecondChanceCache<string, CacheEntry & { readonly bytes: Uint8Array }>(BYTES);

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
    this.pages.add(name, { bytes, size: ENTRY_BYTES + bytes.length, wasUsed: false });
    return bytes;
  }
}
