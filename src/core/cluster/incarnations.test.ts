import fc from 'fast-check';
import { expect, it } from 'vitest';
import { createCommand, History, incarnationCommand } from '../../../test/support/cluster-states.ts';
import { logIndex } from '../ids.ts';
import { highestIncarnation, nextIncarnation } from './incarnations.ts';

const YEAR = 365 * 86_400;
const NOW = 57 * YEAR;
type Granted = ReturnType<typeof nextIncarnation>;
const NEW: Granted = { grant: logIndex(0) };

/** The member after starts at these times, each in the next entry of the log. */
const after = (before: Granted, index: number, times: readonly number[]): Granted =>
  times.reduce((member, time, at) => nextIncarnation(member, logIndex(index + at), time), before);

const anyTime = fc.integer({ min: 0, max: 300 * YEAR });

it('an entry without a time gives its index, as in the logs of earlier releases', () => {
  const history = new History(createCommand(), incarnationCommand('a', []), incarnationCommand('b', ['a']));
  expect(history.member('n1')).toMatchObject({ grant: 4 });
  expect(history.member('n1')).not.toHaveProperty('grantTimes');
});

it('incarnations ascend whatever the clock says, and also if an entry has no time', () => {
  fc.assert(
    fc.property(fc.array(fc.option(anyTime, { nil: undefined }), { maxLength: 60 }), (times) => {
      let member = NEW;
      for (const [at, time] of times.entries()) {
        const next = { ...member, ...nextIncarnation(member, logIndex(at + 5), time) };
        expect(next.grant).toBeGreaterThan(Math.max(member.grant, at + 4));
        expect(next.grant).toBeLessThan(2 ** 32);
        member = next;
      }
    }),
  );
});

it.each<readonly [string, number, readonly number[]]>([
  ['a cluster that has just been upgraded', 7, []],
  ['an ordinary cluster', 7, [NOW - 5000]],
  ['a recovered cluster, whose log is far above the time', 2 ** 31, [NOW - 5000]],
  ['a member whose last start was years ahead', 7, [NOW - 5000, NOW + 40 * YEAR]],
  ['a member whose last start was in 1970', 7, [NOW - 5000, 20]],
  ['a member whose clock was ahead at all its starts', 7, Array(20).fill(NOW + 3 * YEAR)],
])('a start from a copy exceeds all starts of the lost time: %s', (_name, index, earlier) => {
  const copy = after(NEW, Math.min(index, 7), earlier);
  fc.assert(
    fc.property(fc.uniqueArray(fc.nat(1e6), { minLength: 2 }), fc.nat(5000), (offsets, lostEntries) => {
      const times = offsets.map((offset) => NOW + 6000 + offset).sort((a, b) => a - b);
      const lost = after(copy, index + 30 + lostEntries, times.slice(0, -1));
      expect(after(copy, index + 30, times.slice(-1)).grant).toBeGreaterThan(lost.grant);
    }),
  );
});

it.each([
  ['1970', 30],
  ['2100', 130 * YEAR],
])('a clock that is in %s at every other start uses up less than an eighth of the numbers', (_name, wrong) => {
  const times = Array.from({ length: 2000 }, (_, at) => (at % 2 === 0 ? NOW : wrong) + at * 3600);
  expect(after(NEW, 7, times).grant).toBeLessThan(2 ** 29);
});

it('the bound of a recovery covers later starts, and those of later members', () => {
  const known = after(NEW, 7, [NOW]);
  const bound = highestIncarnation([known], logIndex(8), NOW + 1000);
  expect(after(known, 9, [NOW + 10, NOW + 999]).grant).toBeLessThanOrEqual(bound);
  expect(after(NEW, 12, [NOW + 999]).grant).toBeLessThanOrEqual(highestIncarnation([], logIndex(8), NOW + 1000));
});
