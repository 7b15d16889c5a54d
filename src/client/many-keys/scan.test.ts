import { expect, it } from 'vitest';
import { type ScannedPage, type ScanPosition, scan } from './scan.ts';

interface Page extends ScannedPage {
  readonly name: string;
}

/**
 * A bucket whose partitions have this many pages each. `asked`: the present and the maximum number of concurrent
 * requests.
 */
function aBucket(count: number, pages: number, { fails = '' } = {}) {
  const positions: ScanPosition[] = [];
  const asked = { now: 0, most: 0 };
  const inPartitionOrder = ({ partition, partitions = partition === undefined ? count : 1, cursor }: ScanPosition) => {
    const first = partition ?? 0;
    const at = Math.max(first * pages, Number(cursor ?? 0));
    const next = { cursor: String(at + 1), nextPartition: Math.floor((at + 1) / pages) };
    return { name: `${Math.floor(at / pages)}/${at % pages}`, ...(next.nextPartition < first + partitions && next) };
  };
  const list = async (position: ScanPosition): Promise<Page> => {
    positions.push(position);
    asked.most = Math.max(asked.most, ++asked.now);
    await new Promise((resolve) => setImmediate(resolve));
    asked.now--;
    const page = inPartitionOrder(position);
    if (page.name === fails) throw new Error(page.name);
    return { ...page, complete: true };
  };
  return { positions, asked, list, pages: () => scan(list, async () => count) };
}

async function namesOf(pages: AsyncIterable<Page>): Promise<readonly string[]> {
  const names: string[] = [];
  for await (const { name } of pages) names.push(name);
  return names;
}

const pagesOf = (count: number, pages: readonly number[]): readonly (readonly string[])[] =>
  Array.from({ length: count }, (_, partition) => pages.map((page) => `${partition}/${page}`));

it('a bucket of one page takes one request', async () => {
  const { positions, list } = aBucket(1, 1);
  const partitions = async (): Promise<number> => Promise.reject(new Error('was asked for'));
  expect(await namesOf(scan(list, partitions))).toEqual(['0/0']);
  expect(positions).toEqual([{ order: 'partition' }]);
});

it.each([1, 3, 20, 256])('%i partitions are each listed in order, at most eight at a time', async (count) => {
  const { asked, pages } = aBucket(count, 3);
  const names = await namesOf(pages());
  const byPartition = Array.from({ length: count }, (_, at) => names.filter((name) => name.startsWith(`${at}/`)));
  expect([byPartition, asked.most]).toEqual([pagesOf(count, [0, 1, 2]), Math.min(8, count)]);
});

it('a request names the partition of its cursor, so that it can go to an owner', async () => {
  const { positions, pages } = aBucket(20, 2);
  await namesOf(pages());
  const named = positions.slice(1).map(({ partition, nextPartition }) => nextPartition ?? partition);
  expect(new Set(named).size).toBe(20);
});

it('an error ends it, and the other requests', async () => {
  const { positions, pages } = aBucket(20, 6, { fails: '3/4' });
  await expect(namesOf(pages())).rejects.toThrow('3/4');
  expect(positions.at(-1)?.signal?.aborted).toBe(true);
});

it('whoever has enough ends the other requests', async () => {
  const { positions, pages } = aBucket(20, 6);
  for await (const { name } of pages()) if (name !== '0/0') break;
  expect(positions.at(-1)?.signal?.aborted).toBe(true);
});
