import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { CannedServer, closedAddress } from '../../../test/support/canned-server.ts';
import { ClusterClock } from './cluster-clock.ts';

const HOUR_MS = 3_600_000;
const NOON_MS = Date.parse('2030-05-01T12:00:00Z');

afterEach(() => vi.restoreAllMocks());

/** A node whose clock stands at so many hours after noon. */
async function node(id: string, hours: () => number): Promise<string> {
  const server = await CannedServer.start(() => {
    const date = new Date(NOON_MS + hours() * HOUR_MS).toUTCString();
    return { status: 200, headers: { date, 'quorate-node': id }, body: '{}' };
  });
  onTestFinished(() => server.stop());
  return server.address;
}

const clockOf = (urls: readonly string[]) => ClusterClock.of({ urls, node: undefined, options: '' });
const hoursOf = (ms: number): number => Math.round((ms - NOON_MS) / HOUR_MS);

it.each([
  [[9, 1, 1], 1],
  [[-9, 1, 1], 1],
  [[3, 1, 4, 2], 2],
])('with clocks at %j, the time is %i', async (hours, median) => {
  const urls = await Promise.all(hours.map((one, index) => node(`n${index}`, () => one)));
  expect(hoursOf((await clockOf(urls)).nowMs())).toBe(median);
});

it('counts a node with two URLs once, and one that is down not at all', async () => {
  const urls = [node('n1', () => -9), node('n1', () => -9), node('n2', () => 1), node('n3', () => 1), closedAddress()];
  expect(hoursOf((await clockOf(await Promise.all(urls))).nowMs())).toBe(1);
});

it('converts the times of this machine', async () => {
  const clock = await clockOf([await node('n1', () => 5)]);
  expect(hoursOf(clock.fromOwn(Date.now() - 2 * HOUR_MS))).toBe(3);
});

it('asks the nodes again only after this machine has slept', async () => {
  let hours = 1;
  const clock = await clockOf([await node('n1', () => hours)]);
  hours = 9;
  await clock.refresh();
  expect(hoursOf(clock.nowMs())).toBe(1);
  vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 8 * HOUR_MS);
  await clock.refresh();
  expect(hoursOf(clock.nowMs())).toBe(9);
});
