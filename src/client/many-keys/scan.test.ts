import { expect, it } from 'vitest';
import { type ScannedPage, type ScanPosition, scan } from './scan.ts';

interface Page extends ScannedPage {
  readonly name: string;
}

/**
 * A bucket whose partitions have this many pages each. `asked`: the present and the maximum number of concurrent
 * requests.
 */
function aBucket(pages: number, { fails }: { readonly fails?: string } = {}) {
  const positions: ScanPosition[] = [];
  const asked = { now: 0, most: 0 };
  const list = async (position: ScanPosition): Promise<Page> => {
    positions.push(position);
    asked.most = Math.max(asked.most, ++asked.now);
    await new Promise((resolve) => setImmediate(resolve));
    asked.now--;
    const { partition, cursor = '0' } = position;
    const name = `${partition ?? 'all'}/${cursor}`;
    if (name === fails) throw new Error(name);
    const next = Number(cursor) + 1;
    return { name, complete: true, ...(next < pages ? { cursor: String(next) } : {}) };
  };
  return { places: positions, asked, list };
}

async function namesOf(pages: AsyncIterable<Page>): Promise<readonly string[]> {
  const names: string[] = [];
  for await (const { name } of pages) names.push(name);
  return names;
}

it('a bucket of one page takes one request', async () => {
  const { places: positions, list } = aBucket(1);
  const partitions = async (): Promise<number> => Promise.reject(new Error('was asked for'));
  expect(await namesOf(scan(list, partitions))).toEqual(['all/0']);
  expect(positions).toEqual([{}]);
});

it('a bucket of a few pages takes no request for each partition', async () => {
  expect(await namesOf(scan(aBucket(3).list, async () => 256))).toEqual(['all/0', 'all/1', 'all/2']);
});

it('behind the first pages, each partition is listed to its end, some at a time', async () => {
  const { asked, list } = aBucket(6);
  const names = await namesOf(scan(list, async () => 20));
  const rest = Array.from({ length: 20 }, (_, i) => [3, 4, 5].map((page) => `${i}/${page}`)).flat();
  expect(names.toSorted()).toEqual(['all/0', 'all/1', 'all/2', ...rest].toSorted());
  for (let i = 0; i < 20; i++)
    expect(names.filter((name) => name.startsWith(`${i}/`))).toEqual([`${i}/3`, `${i}/4`, `${i}/5`]);
  expect(asked.most).toBe(8);
});

it('an error ends it, and the other requests', async () => {
  const { places: positions, list } = aBucket(6, { fails: '3/4' });
  await expect(namesOf(scan(list, async () => 20))).rejects.toThrow('3/4');
  expect(positions.at(-1)?.signal?.aborted).toBe(true);
});

it('whoever has enough ends the other requests', async () => {
  const { places: positions, list } = aBucket(6);
  for await (const { name } of scan(list, async () => 20)) if (!name.startsWith('all/')) break;
  expect(positions.at(-1)?.signal?.aborted).toBe(true);
});
