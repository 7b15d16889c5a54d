import fc from 'fast-check';
import { expect, it } from 'vitest';
import { compareKeys } from '../../core/ids.ts';
import { linesInOrder } from './lines-in-order.ts';
import type { ListedLines } from './listing.ts';
import type { ScanPosition } from './scan.ts';

interface Line {
  readonly key: string;
  readonly value: string;
}

const textOf = (line: Line): string => `${JSON.stringify(line)}\n`;
const inOrder = (lines: readonly Line[]): readonly Line[] => lines.toSorted((a, b) => compareKeys(a.key, b.key));

/**
 * A bucket whose partitions are listed in pages of at most `pageLines`. `asked`: the places in the order of the
 * requests. `most`: the maximum number of concurrent requests.
 */
function aBucket(partitions: readonly (readonly Line[])[], pageLines = 3) {
  const asked: ScanPosition[] = [];
  const running = { now: 0, most: 0 };
  const list = async (position: ScanPosition): Promise<ListedLines> => {
    asked.push(position);
    running.most = Math.max(running.most, ++running.now);
    await new Promise((resolve) => setImmediate(resolve));
    running.now--;
    const { partition, cursor = '', start = '', limit = pageLines } = position;
    const from = [cursor, start].toSorted(compareKeys)[1] ?? '';
    const all = inOrder(partition === undefined ? partitions.flat() : (partitions[partition] ?? []));
    const rest = all.filter(({ key }) => compareKeys(key, from) >= 0);
    const page = rest.slice(0, Math.min(limit, pageLines));
    const next = rest[page.length]?.key;
    const lines = Buffer.from(page.map(textOf).join(''));
    return { lines, count: page.length, complete: true, ...(next === undefined ? {} : { cursor: next }) };
  };
  return { asked, running, list };
}

async function textFrom(chunks: AsyncIterable<ListedLines>): Promise<string> {
  const all: Uint8Array[] = [];
  for await (const { lines, count } of chunks) {
    expect(Buffer.from(lines).toString().split('\n')).toHaveLength(count + 1);
    all.push(lines);
  }
  return Buffer.concat(all).toString();
}

const keys = fc.oneof(
  fc.string({ unit: 'binary', minLength: 1, maxLength: 4 }),
  fc.string({ unit: fc.constantFrom('a', '"', '\\', '\n', 'é', '\uffff', '😀'), minLength: 1, maxLength: 4 }),
);
const line = fc.record({ key: keys, value: fc.string({ maxLength: 60 }) });
const bucket = fc.uniqueArray(line, { selector: ({ key }) => key, maxLength: 60 });

it('has each line once, in the order of the keys, however little room there is', async () => {
  await fc.assert(
    fc.asyncProperty(
      bucket,
      fc.integer({ min: 1, max: 20 }),
      fc.integer({ min: 0, max: 3000 }),
      async (all, count, heldBytes) => {
        const parts = Array.from({ length: count }, (_, i) => all.filter((_line, at) => at % count === i));
        const { list, running } = aBucket(parts);
        const found = await textFrom(linesInOrder(list, async () => count, heldBytes));
        expect(found).toBe(inOrder(all).map(textOf).join(''));
        expect(running.most).toBeLessThanOrEqual(8);
      },
    ),
  );
});

/** 20 partitions with keys that alternate between them. */
const spread = Array.from({ length: 20 }, (_, i) =>
  Array.from({ length: 40 }, (_line, at) => ({ key: `${1000 + at * 20 + i}`, value: 'x'.repeat(100) })),
);

it('asks for smaller pages where they would not fit beside each other', async () => {
  const { list, asked } = aBucket(spread, 30);
  const lineBytes = textOf({ key: '1000', value: 'x'.repeat(100) }).length;
  await textFrom(linesInOrder(list, async () => 20, 20 * 2 * 5 * lineBytes));
  expect(new Set(asked.slice(1).map(({ limit }) => limit))).toEqual(new Set([5]));
  expect(asked.every(({ start }) => start === undefined)).toBe(true);
});

it('fetches a page again that there was no room for', async () => {
  const { list, asked } = aBucket(spread);
  const found = await textFrom(linesInOrder(list, async () => 20, 1));
  expect(found).toBe(inOrder(spread.flat()).map(textOf).join(''));
  expect(asked.filter(({ start }) => start !== undefined).length).toBeGreaterThan(0);
});

it('says so if keys may be missing, also where none are left', async () => {
  const { list } = aBucket([[{ key: 'a', value: '' }]]);
  const withGap = async (position: ScanPosition): Promise<ListedLines> => {
    if (position.partition === undefined) return { ...(await list(position)), cursor: 'b' };
    return { ...(await list(position)), complete: false };
  };
  const complete: boolean[] = [];
  for await (const chunk of linesInOrder(withGap, async () => 4)) complete.push(chunk.complete);
  expect(complete).toEqual([true, false]);
});

it('an error ends it, and the other requests', async () => {
  const { list, asked } = aBucket(spread);
  const failing = async (position: ScanPosition): Promise<ListedLines> => {
    if (position.partition === 7 && position.cursor !== asked[1]?.cursor) throw new Error('the node is gone');
    return list(position);
  };
  await expect(textFrom(linesInOrder(failing, async () => 20))).rejects.toThrow('the node is gone');
  expect(asked.at(-1)?.signal?.aborted).toBe(true);
});
