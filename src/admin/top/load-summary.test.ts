import { describe, expect, it } from 'vitest';
import { Dice } from '../../../test/simulator/world/chance.ts';
import { FrequentItems, ITEMS_MAX } from './frequent-items.ts';
import { type CountedRequest, LoadSummary } from './load-summary.ts';
import { topOf } from './top-view.ts';

const READ = { client: 'web', bucket: 'b', isWrite: false, bytes: 10, isError: false };

function nodes(count: number, seed = 1) {
  const [dice, clock] = [new Dice(seed), { nowMs: 0, monotonicMs: () => clock.nowMs }];
  const all = Array.from({ length: count }, () => new LoadSummary(clock, dice));
  const send = (request: Partial<CountedRequest>, node = 0): void => {
    const weight = all[node]?.draw(clock.nowMs) ?? 0;
    if (weight > 0) all[node]?.count({ ...READ, ...request }, weight);
  };
  const top = (bucket?: string) =>
    topOf(
      all.map((one) => one.lastMinute(bucket)),
      { bucket, mayRead: () => true },
    );
  return { dice, clock, send, top };
}

describe.each([1, 2, 3])('a key with 2 %% of the requests (seed %d)', (seed) => {
  it.each([
    [10_000, 5],
    [300_000, 1],
  ])('is first among %d on %d nodes, with its rate to a fifth', (requests, count) => {
    const { dice, clock, send, top } = nodes(count, seed);
    for (let i = 0; i < requests; i++) {
      clock.nowMs = (i * 8000) / requests;
      send({ key: i % 50 === 0 ? 'hot' : String(dice.whole(0, 1e6)) }, dice.whole(0, count - 1));
    }
    const { keys, total } = top();
    expect(keys[0]?.key).toBe('hot');
    expect(Math.abs((keys[0]?.readsPerS ?? 0) / (requests / 50 / 8) - 1)).toBeLessThan(0.2);
    expect(total.readsPerS / (requests / 8)).toBeCloseTo(1, 2);
  });
});

it('keeps a fixed number of names', () => {
  const summary = new FrequentItems();
  for (let i = 0; i < 10 * ITEMS_MAX; i++)
    summary.add(String(i), { reads: 1 + (i % 7), writes: 0, bytes: 0, errors: 0 });
  expect(summary.items.size).toBeLessThanOrEqual(ITEMS_MAX);
});

it('forgets what is older than a minute, also on a node that has been idle since', () => {
  const { clock, send, top } = nodes(1);
  send({ key: 'old' });
  clock.nowMs = 30_000;
  send({ key: 'new', isWrite: true, isError: true, bytes: 550 });
  clock.nowMs = 65_000;
  const rates = { readsPerS: 0, writesPerS: 1 / 55, bytesPerS: 10, errorsPerS: 1 / 55, share: 1 };
  expect(top()).toMatchObject({ seconds: 55, keys: [{ bucket: 'b', key: 'new', ...rates }] });
});

it('names the prefixes of one bucket: its partition keys, or up to the first separator', () => {
  const { send, top } = nodes(1);
  for (const bucket of ['b', 'chat~channel'])
    for (const request of [{ key: 'user:7/a' }, { key: 'user:7/b' }, { prefix: 'user:8/' }, { key: 'plain' }])
      send({ bucket, ...request });
  const prefixesOf = (bucket?: string) => top(bucket).prefixes.map(({ prefix, share }) => [prefix, 8 * share]);
  expect([prefixesOf('b'), prefixesOf()]).toEqual([[['user:', 3]], []]);
  expect(prefixesOf('chat~channel')).toEqual([
    ['user:7/', 2],
    ['user:8/', 1],
    ['plain', 1],
  ]);
  expect(top('b').keys.map(({ bucket }) => bucket)).toEqual(['b', 'b', 'b']);
});
