import type { ObjectKey, Partition } from '../../../core/ids.ts';
import { MissingPages, mapWithPages, type Page, type PageReference } from '../../../core/pages/page.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { PageAccess } from '../../../platform/contracts/page-access.ts';
import { referencesOfHead, referencesOfPage } from '../tree/page-format.ts';
import { fetchPages } from './fetch-pages.ts';
import { lacksSpace } from './owner-states.ts';
import type { PageDeps } from './page-deps.ts';

/** The timeout of a fetch that no single request waits for. */
const FETCH_MS = 2000;
/** What one computation may fetch. It stays in memory until the computation succeeds. */
const FETCHED_BYTES_MAX = 128 * 1024 * 1024;
const WALK_PAGES = 32;

/** Reads the pages of one key for one request: from the cache, from this node's replica, or from other owners. */
export class PageReader implements PageAccess {
  private readonly fetched = new Map<string, Uint8Array>();
  private fetchedBytes = 0;

  constructor(
    private readonly deps: PageDeps,
    private readonly partition: Partition,
    private readonly key: ObjectKey,
    /** For each fetch, since a large value may need any number of them. */
    private readonly timeoutMs = FETCH_MS,
  ) {}

  read(name: string): Uint8Array {
    const { pageCache, pageStore, currentView, self } = this.deps;
    const known = pageCache.get(name) ?? this.fetched.get(name);
    if (known !== undefined) return known;
    const isHolder = currentView()?.holds(self, this.partition) === true;
    const stored = isHolder ? pageStore.read(this.partition, this.key, name) : undefined;
    if (stored === undefined) throw new MissingPages([name]);
    return pageCache.add(name, stored);
  }

  async run<T>(compute: () => T): Promise<T> {
    for (;;) {
      try {
        const result = compute();
        this.fetched.clear();
        this.fetchedBytes = 0;
        return result;
      } catch (error) {
        if (!(error instanceof MissingPages)) throw error;
        await this.fetchMissing(error.names);
      }
    }
  }

  async runPaced<T>(computations: readonly (() => T)[]): Promise<T[]> {
    const { tickBudget } = this.deps;
    const results: T[] = [];
    for (const compute of computations) {
      if (results.length > 0 && tickBudget.isSpent) await tickBudget.nextStep();
      results.push(await this.run(compute));
    }
    return results;
  }

  hold(head: Uint8Array): () => void {
    return this.deps.pageHolds.hold(this.partition, this.key, head);
  }

  /** A removal that waits in the tree takes space. This node affords that until half of its disk's reserve is used. */
  isShortOfSpace(): boolean {
    return lacksSpace(this.deps, this.partition, 'catchUp');
  }

  async *walk(head: Uint8Array, isWanted: (page: PageReference) => boolean): AsyncGenerator<readonly Page[], void> {
    const waiting = referencesOfHead(head).filter(isWanted);
    while (waiting.length > 0) {
      const names = waiting.splice(-WALK_PAGES).map(({ name }) => name);
      const pages = await this.run(() => mapWithPages(names, (name) => ({ name, bytes: this.read(name) })));
      for (const page of pages) waiting.push(...referencesOfPage(page).filter(isWanted));
      yield pages;
      await this.deps.tickBudget.nextStep();
    }
  }

  async fetchMissing(names: readonly string[]): Promise<void> {
    const isMissing = (name: string): boolean => !this.fetched.has(name) && !this.pin(name);
    for (let missing = names.filter(isMissing); missing.length > 0; missing = missing.filter(isMissing))
      await this.fetchSome(missing);
  }

  /** Fetches at least one of the pages. A reply has a limited size, and its sender may lack some. */
  private async fetchSome(names: readonly string[]): Promise<void> {
    const { deps, partition, key } = this;
    if (this.fetchedBytes > FETCHED_BYTES_MAX) {
      const detail = `the command needs more than ${FETCHED_BYTES_MAX} bytes from other nodes: send it to an owner of the key`;
      throw new StoreError('value-too-large', detail, { outcome: 'not_applied', retryable: false });
    }
    for (const { name, bytes } of await fetchPages(deps, { partition, key }, names, this.timeoutMs)) {
      this.fetched.set(name, deps.pageCache.add(name, bytes));
      this.fetchedBytes += bytes.length;
    }
    if (names.some((name) => this.pin(name))) return;
    const detail = 'no owner that can be reached has a part of the collection, which may have changed meanwhile';
    throw new StoreError('quorum-impossible', detail, { outcome: 'not_applied', retryable: true });
  }

  /** Whether this node has the page now. If so, it is kept until the computation ends, even if the cache drops it. */
  private pin(name: string): boolean {
    try {
      this.fetched.set(name, this.read(name));
      return true;
    } catch (error) {
      if (error instanceof MissingPages) return false;
      throw error;
    }
  }
}
