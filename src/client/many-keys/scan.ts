import type { ListOptions } from '../calls/call-options.ts';

export interface ScannedPage {
  readonly cursor?: string;
  readonly nextPartition?: number;
  readonly complete: boolean;
  readonly degraded?: true;
}

export interface ScanPosition extends Pick<ListOptions, 'partition' | 'cursor' | 'start' | 'limit' | 'signal'> {
  readonly order?: 'partition' | undefined;
  /** How many partitions are listed, from `partition` on. */
  readonly partitions?: number | undefined;
  /** The partition of the cursor, whose owners are the best nodes to ask. */
  readonly nextPartition?: number | undefined;
}

/** The limit of pages in flight or waiting for the reader. Each has at most about 1 MiB of values. */
export const PAGES_MAX = 8;

/**
 * Yields all pages of a bucket in no particular order, but the keys of each partition are ordered. The nodes fill each
 * page with one partition after another. After the first page, several spans of partitions are listed in parallel.
 *
 * `partitions`: their number in the cluster.
 */
export async function* scan<Page extends ScannedPage>(
  list: (position: ScanPosition) => Promise<Page>,
  partitions: () => Promise<number>,
): AsyncGenerator<Page, void> {
  const first = await list({ order: 'partition' });
  yield first;
  const { cursor, nextPartition = 0 } = first;
  if (cursor === undefined) return;
  const positions = spansAfter(cursor, nextPartition, await partitions());
  const controller = new AbortController();
  const running = new Set<Promise<() => Page>>();
  const begin = (position: ScanPosition): void => {
    const page = list({ ...position, signal: controller.signal }).then((found) => () => {
      running.delete(page);
      if (found.cursor !== undefined) begin({ ...position, cursor: found.cursor, nextPartition: found.nextPartition });
      return found;
    });
    // Its error is thrown when the page is due.
    page.catch(() => {});
    running.add(page);
  };
  try {
    for (;;) {
      for (const position of positions.splice(0, PAGES_MAX - running.size)) begin(position);
      if (running.size === 0) return;
      const take = await Promise.race(running);
      yield take();
    }
  } finally {
    controller.abort();
  }
}

/** Divides the partitions from `first` on into equal spans. Those beyond the cursor begin at their first key. */
function spansAfter(cursor: string, first: number, partitions: number): ScanPosition[] {
  const count = Math.min(PAGES_MAX, partitions - first);
  const startOf = (span: number): number => first + Math.floor((span * (partitions - first)) / count);
  return Array.from({ length: count }, (_, span) => {
    const partition = startOf(span);
    return { order: 'partition', partition, partitions: startOf(span + 1) - partition, cursor };
  });
}
