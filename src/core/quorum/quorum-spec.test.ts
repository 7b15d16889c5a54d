import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { parseLevel, quorumProblem, requiredBy, requirementsOn, resolveLevel } from './quorum-spec.ts';

describe('parseLevel', () => {
  it.each(['one', 'quorum', 'all', 'local_quorum', 'each_quorum'] as const)('reads %s', (word) => {
    expect(parseLevel(word, 1)).toBe(word);
  });

  it('reads words in any letter case', () => {
    expect(['ONE', 'Local_Quorum'].map((text) => parseLevel(text, 1))).toEqual(['one', 'local_quorum']);
  });

  it('reads whole numbers from 1, and 0 only where it is allowed', () => {
    expect(parseLevel('1', 1)).toBe(1);
    expect(parseLevel('12', 0)).toBe(12);
    expect(parseLevel('0', 0)).toBe(0);
    expect(parseLevel('0', 1)).toBeUndefined();
  });

  it.each(['', ' 2', '2 ', '+2', '-1', '02', '00', '2.0', '1e1', '0x2', 'quorum ', 'most', '２', '2\n'])(
    'refuses %j',
    (text) => {
      expect(parseLevel(text, 0)).toBeUndefined();
    },
  );
});

describe('resolveLevel', () => {
  it.each([
    [1, 1, 1, 1],
    [2, 1, 2, 2],
    [3, 1, 2, 3],
    [4, 1, 3, 4],
    [5, 1, 3, 5],
  ])('of n = %i: one is %i, quorum %i, all %i', (n, one, quorum, all) => {
    expect([resolveLevel('one', n), resolveLevel('quorum', n), resolveLevel('all', n)]).toEqual([one, quorum, all]);
  });

  it('takes numbers from 1 to n and nothing else', () => {
    expect([1, 2, 3].map((level) => resolveLevel(level, 3))).toEqual([1, 2, 3]);
    for (const level of [0, -1, 4, 1.5, Number.NaN, 1e20]) expect(resolveLevel(level, 3)).toBeUndefined();
  });

  it('makes any two quorums of n overlap', () => {
    fc.assert(
      fc.property(fc.integer({ min: 1, max: 100 }), (n) => {
        const quorum = resolveLevel('quorum', n) ?? 0;
        expect(2 * quorum).toBeGreaterThan(n);
        expect(2 * (quorum - 1)).toBeLessThanOrEqual(n);
      }),
    );
  });
});

describe('a quorum that cannot be met', () => {
  it('is named by the part that is above n', () => {
    const reason = 'expected 1..3 (n = 3), one, quorum, all, local_quorum or each_quorum, got 4';
    expect(quorumProblem({ total: 4, owners: 0 }, 3)).toEqual({ part: 'total', reason });
    expect(quorumProblem({ total: 2, owners: 4 }, 3)).toMatchObject({ part: 'owners' });
  });

  it('demands more owners than replicas', () => {
    expect(quorumProblem({ total: 'one', owners: 'quorum' }, 3)).toEqual({
      part: 'owners',
      reason: 'expected at most the 1 replicas that must answer, got quorum',
    });
    expect(quorumProblem({ total: 2, owners: 'quorum' }, 3)).toBeUndefined();
    expect(quorumProblem({ total: 'local_quorum', owners: 0 }, 1)).toBeUndefined();
  });
});

describe('what a quorum demands', () => {
  const owners = ['a1', 'a2', 'a3', 'b1', 'c1'];
  const requirements = (total: Parameters<typeof parseLevel>[0], of = owners, local = 'a') =>
    requirementsOn({ total: parseLevel(total, 1) ?? 0, owners: 0 }, of, (owner) => owner.charAt(0), local);

  it('is a number of all owners', () => {
    expect(requirements('quorum')).toEqual([{ of: owners, total: 3, owners: 0 }]);
    expect(requirementsOn({ total: 'all', owners: 'one' }, owners, () => '', '')).toEqual([
      { of: owners, total: 5, owners: 1 },
    ]);
    expect(requirements('4', ['a1', 'b1', 'c1'])).toMatchObject([{ total: 3 }]);
  });

  it('is a majority of those in the coordinator’s zone, or of all where there is none', () => {
    expect(requirements('local_quorum')).toEqual([{ of: ['a1', 'a2', 'a3'], total: 2, owners: 0 }]);
    expect(requirements('local_quorum', owners, 'd')).toEqual([{ of: owners, total: 3, owners: 0 }]);
  });

  it('is a majority in each zone', () => {
    expect(requirements('each_quorum').map(({ of, total }) => [of.length, total])).toEqual([
      [3, 2],
      [1, 1],
      [1, 1],
    ]);
    expect(requiredBy(requirements('each_quorum'))).toBe(4);
  });
});
