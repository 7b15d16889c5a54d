import { type Container, versionBytes } from '../../core/causality/container.ts';
import { runCount } from '../../core/causality/dot-set.ts';
import type { ObjectKey } from '../../core/ids.ts';
import { totalsOfHead } from '../../core/pages/head.ts';
import { isLinearizable } from '../../core/versions/encoded-version.ts';
import { pagedHeadIn } from '../../core/versions/version.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import { type ScannedKey, unlessDamaged } from './key-source.ts';
import { hasContainers, type Listed } from './list-request.ts';
import { fillForClient, RUN_BYTES } from './listed-context.ts';

/** The maximum size of the values in one page; one at least. */
export const PAGE_BYTES = 1024 * 1024;
/** How many values of a page are prefetched at once. They may turn out too large for it. */
const PREFETCHES_MAX = 16;

/** Collects the entries of an owner's page, and reads their large values, until these exceed the limit. */
export class PageValues {
  readonly entries: ScannedKey[] = [];
  /** The size and number of the containers that were read. */
  bytes = 0;
  count = 0;

  /** After `endMs`, it no longer queues for prefetches. */
  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly listed: Listed,
    private readonly endMs: number,
  ) {}

  /** Returns the first key that does not fit, if any. */
  async add(found: readonly ScannedKey[]): Promise<ObjectKey | undefined> {
    const { entries, listed } = this;
    const { store, clock } = this.deps;
    let prefetchedUntil = 0;
    for (const [at, scanned] of found.entries()) {
      if (!hasContainers(listed) || scanned.dot !== undefined) {
        entries.push(scanned);
        continue;
      }
      if (at >= prefetchedUntil && isUnread(scanned) && store.isCold && clock.monotonicMs() < this.endMs)
        prefetchedUntil = await this.prefetch(found, at);
      const entry = isUnread(scanned) ? this.read(scanned) : scanned;
      if (entry?.container === undefined) continue;
      this.bytes += listedBytes(entry.container, listed === 'values');
      if (this.bytes > PAGE_BYTES && this.count > 0) return entry.key;
      this.count++;
      entries.push(entry);
    }
    return undefined;
  }

  /** The values so far tell how many more will probably fit. Returns the position after the last prefetched one. */
  private async prefetch(found: readonly ScannedKey[], from: number): Promise<number> {
    const { bytes, entries } = this;
    const fitting = bytes === 0 ? 0 : Math.floor((entries.length * Math.max(0, PAGE_BYTES - bytes)) / bytes);
    const group = found
      .slice(from, from + fitting + 1)
      .filter(isUnread)
      .slice(0, PREFETCHES_MAX);
    await Promise.all(group.map(({ partition, key }) => this.deps.store.prefetch(partition, key)));
    const last = group.at(-1);
    return last === undefined ? from : found.indexOf(last, from) + 1;
  }

  /** Undefined if nothing is visible any more, and for a damaged record. */
  private read({ partition, key }: ScannedKey): ScannedKey | undefined {
    const { replicas } = this.deps;
    const replica = replicas.of(partition);
    const container = unlessDamaged(replica, key, () => fillForClient(replica.container(key), replica.causalClock));
    if (container === undefined || replicas.visible(key, container.siblings).length === 0) return undefined;
    return { partition, key, container, dot: undefined };
  }
}

const isUnread = ({ container, dot }: ScannedKey): boolean => container === undefined && dot === undefined;

/** What a key adds to a page. If the client gets values, it gets a paged value in place of its small head. */
export function listedBytes({ siblings, context }: Container, hasValues: boolean): number {
  const first = siblings[0]?.version;
  const head = hasValues && first !== undefined && isLinearizable(first) ? pagedHeadIn(first) : undefined;
  const pagedBytes = head === undefined ? 0 : totalsOfHead(head).contentBytes;
  return versionBytes(siblings) + pagedBytes + RUN_BYTES * runCount(context);
}
