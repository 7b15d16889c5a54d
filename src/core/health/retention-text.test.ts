import { expect, it } from 'vitest';
import { describeRetention } from './retention-text.ts';

const keeper = (node: string, bytes: number, hintBytes: number) => ({
  node,
  retention: { bytes, members: [{ node: 'n4', hintBytes }] },
});
const described = (...reports: Parameters<typeof describeRetention>[0]) =>
  describeRetention(reports, (bytes) => `${bytes}B`);

it('sums what all nodes retain for a member, and names the remedy', () => {
  expect(described(keeper('n1', 10, 1), keeper('n2', 20, 2), { node: 'n4', failed: 'unreachable' })).toEqual([
    '33B retained for n4: 3B of hints, and 30B of tombstones, receipts and expired values. It is freed when n4 returns, or by `quorate replace --dead n4 --with ID`.',
  ]);
});

it('gives a lower bound beside an earlier release, and advises no replacement of a member that has returned', () => {
  expect(described(keeper('n1', 10, 1), { node: 'n4' })).toEqual([
    expect.stringMatching(/^At least 11B retained for n4: .* once n4 has caught up\.$/),
  ]);
});

it('advises no replacement without a leader, which it would need', () => {
  const reports = [keeper('n1', 10, 1), { node: 'n4', failed: 'unreachable' }];
  expect(describeRetention(reports, String, false)).toEqual([expect.stringMatching(/when n4 returns\.$/)]);
});
