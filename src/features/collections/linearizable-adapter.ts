/** Gives linearizable buckets what they need to hold collections, whose format they do not know. */

import type { Sibling } from '../../core/causality/sibling-list.ts';
import type { ObjectKey, Partition } from '../../core/ids.ts';
import type { Page, PageSource } from '../../core/pages/page.ts';
import { pagedHeadIn } from '../../core/versions/version.ts';
import type { Proposal, RoundPages } from '../linearizable/proposer/proposal-storage.ts';
import type { CollectionValues } from '../linearizable/requests/requests.ts';
import { storePages } from './pages/change-pages.ts';
import { PageReader } from './pages/page-reader.ts';
import { pageClaimOf } from './pages/page-store.ts';
import { dueTimeOfPut, type StagingDeps, stagePages } from './pages/stage-pages.ts';
import { shownValue, wholeValue } from './pages/whole-value.ts';
import { referencesOfHead, referencesOfPage } from './tree/page-format.ts';
import { typeOf, valueIn } from './types/stored-value.ts';

/** A large value needs many messages. They must not all be limited to the last few milliseconds of their command. */
const forMessage = (leftMs: number): number => Math.max(leftMs, 500);

export function collectionValues(deps: StagingDeps): CollectionValues {
  return {
    pagesOf: ({ partition, key }) => new PagesOfRound(deps, partition, key),
    readerOf: (key, timeoutMs) => new PageReader(deps, deps.partitionOf(key), key, forMessage(timeoutMs)),
    wholeValue,
    shownValue,
    dueTime: (key, staged, timeoutMs) => dueTimeOfPut(deps, deps.partitionOf(key), key, staged, forMessage(timeoutMs)),
    stage: (key, staged, due, timeoutMs) =>
      stagePages(deps, deps.partitionOf(key), key, staged, due, forMessage(timeoutMs)),
    // A hash with expiring fields stores the expiry of its key, which a touch would have to rewrite.
    typeOf,
    canTouch(value, pages) {
      const stored = valueIn(value, pages);
      return stored.type !== 'hash' || stored.expiries === undefined;
    },
  };
}

class PagesOfRound implements RoundPages {
  readonly newId: () => string;
  readonly bytesMax: number;
  pages: PagesOfBallot;
  private readonly reader: PageReader;

  constructor(
    private readonly deps: StagingDeps,
    partition: Partition,
    key: ObjectKey,
  ) {
    this.newId = deps.newPageId;
    this.bytesMax = deps.replicas.capacity.collectionBytesOf(key);
    this.reader = new PageReader(deps, partition, key);
    this.pages = new PagesOfBallot(this.reader);
  }

  add(pages: readonly Page[]): void {
    for (const { name, bytes } of pages) this.pages.made.set(name, bytes);
  }

  discard(): void {
    this.pages = new PagesOfBallot(this.reader);
  }

  unstoredOf(versions: readonly (Sibling | undefined)[]): readonly Page[] {
    const { made, stored } = this.pages;
    if (made.size === 0) return [];
    const found = new Map<string, Page>();
    const waiting = versions.flatMap((one) => {
      const head = one && pagedHeadIn(one.version);
      return head === undefined ? [] : referencesOfHead(head);
    });
    for (const { name } of waiting) {
      const bytes = made.get(name);
      if (bytes === undefined || stored.has(name) || found.has(name)) continue;
      found.set(name, { name, bytes });
      waiting.push(...referencesOfPage({ name, bytes }));
    }
    return [...found.values()];
  }

  fetch(names: readonly string[]): Promise<void> {
    return this.reader.fetchMissing(names);
  }

  async store({ address, ballot, electorate, version, replaces, pages }: Proposal, timeoutMs: number): Promise<void> {
    const claim = pageClaimOf(replaces === undefined ? [] : [replaces], [version]);
    await storePages(this.deps, address, electorate, { pages, birth: ballot, claim }, timeoutMs);
    for (const { name, bytes } of pages) {
      this.deps.pageCache.add(name, bytes);
      this.pages.stored.add(name);
    }
  }
}

/** The pages that the updates of one ballot have made, on top of the older ones. Later updates read them here. */
class PagesOfBallot implements PageSource {
  readonly made = new Map<string, Uint8Array>();
  readonly stored = new Set<string>();

  constructor(private readonly older: PageReader) {}

  read(name: string): Uint8Array {
    return this.made.get(name) ?? this.older.read(name);
  }

  isShortOfSpace(): boolean {
    return this.older.isShortOfSpace();
  }
}
