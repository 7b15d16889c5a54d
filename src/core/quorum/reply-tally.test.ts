import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { QuorumRequirement } from './quorum-spec.ts';
import { type QuorumOutcome, ReplyTally } from './reply-tally.ts';

/** The laws in ReplyTally's comment, each checked by a naive count of the replies. */
describe('ReplyTally', () => {
  it('is met exactly when enough seats are taken, enough of them by owners (law 1)', () => {
    forAllRuns((run) => {
      eachStep(run, (tally, heard) => {
        const met = requirementIsMet(run, (node) => heard.get(node) === true);
        expect(tally.outcome === 'met').toBe(met);
      });
    });
  });

  it('has failed exactly when what is still out could not meet the quorum any more (law 2)', () => {
    forAllRuns((run) => {
      eachStep(run, (tally, heard) => {
        const hope = requirementIsMet(run, (node) => heard.get(node) !== false);
        expect(tally.outcome === 'failed').toBe(!hope);
      });
    });
  });

  it('never leaves met or failed (law 3)', () => {
    forAllRuns((run) => {
      const outcomes: QuorumOutcome[] = [];
      eachStep(run, (tally) => outcomes.push(tally.outcome));
      const decided = outcomes.find((outcome) => outcome !== 'pending');
      const since = outcomes.findIndex((outcome) => outcome !== 'pending');
      if (since >= 0) expect(new Set(outcomes.slice(since))).toEqual(new Set([decided]));
    });
  });

  it('takes the first reply of a node and no other (law 4)', () => {
    forAllRuns((run) => {
      const noisy = run.replies.flatMap((reply) => [reply, reply, { ...reply, acked: !reply.acked }]);
      const clean = tallyOf(run);
      const repeated = tallyOf(run);
      for (const reply of run.replies) add(clean, reply);
      for (const reply of noisy) add(repeated, reply);
      expect(repeated.outcome).toBe(clean.outcome);
      expect(repeated.report()).toEqual(clean.report());
      expect([repeated.owners, repeated.fallbacks]).toEqual([clean.owners, clean.fallbacks]);
    });
  });

  it('comes to the same outcome whatever the order (law 5)', () => {
    forAllRuns((run) => {
      const forwards = tallyOf(run);
      const backwards = tallyOf(run);
      for (const reply of run.replies) add(forwards, reply);
      for (const reply of [...run.replies].reverse()) add(backwards, reply);
      expect(backwards.outcome).toBe(forwards.outcome);
      expect(backwards.report()).toEqual(forwards.report());
    });
  });

  it('is decided once everyone has replied (law 6)', () => {
    forAllRuns((run) => {
      const tally = tallyOf(run);
      for (const reply of run.replies) add(tally, reply);
      const heard = new Set(run.replies.map(({ node }) => node));
      for (const node of nodesOf(run)) if (!heard.has(node)) tally.acked(node);
      expect(tally.outcome).not.toBe('pending');
      expect(tally.report().pending).toEqual([]);
    });
  });

  it('puts each node that was asked into one list of the report', () => {
    forAllRuns((run) => {
      eachStep(run, (tally) => {
        const { acked, failed, pending } = tally.report();
        const listed = [...acked, ...failed.map(({ node }) => node), ...pending];
        expect(listed.sort((a, b) => a - b)).toEqual(nodesOf(run).sort((a, b) => a - b));
      });
    });
  });

  it('shares an owner between any met read and any met write when r + w > n (law 7)', () => {
    const shape = fc.integer({ min: 1, max: 7 }).chain((n) =>
      fc.record({
        n: fc.constant(n),
        r: fc.integer({ min: 1, max: n }),
        w: fc.integer({ min: 1, max: n }),
        reads: fc.shuffledSubarray(range(n), { minLength: n }),
        writes: fc.shuffledSubarray(range(n), { minLength: n }),
      }),
    );
    let intersecting = 0;
    const property = fc.property(shape, ({ n, r, w, reads, writes }) => {
      const readers = ackedUntilMet(n, r, reads);
      const writers = ackedUntilMet(n, w, writes);
      if (r + w <= n) return;
      intersecting++;
      expect(readers.some((node) => writers.includes(node))).toBe(true);
    });
    fc.assert(property, { numRuns: 1000 });
    expect(intersecting).toBeGreaterThan(250);
  });
});

/** `1+ 2-`: node 1 acks, then node 2 fails. */
describe('the tally of a write', () => {
  it.each([
    { n: 1, w: 1, replies: '1+', outcomes: 'met' },
    { n: 1, w: 1, replies: '1-', outcomes: 'failed' },
    { n: 3, w: 1, replies: '2+', outcomes: 'met' },
    { n: 3, w: 2, replies: '1+ 3+', outcomes: 'pending met' },
    { n: 3, w: 2, replies: '1- 2+ 3+', outcomes: 'pending pending met' },
    { n: 3, w: 2, replies: '1+ 2- 3-', outcomes: 'pending pending failed' },
    { n: 3, w: 2, replies: '1- 2-', outcomes: 'pending failed' },
    { n: 3, w: 3, replies: '2-', outcomes: 'failed' },
    { n: 3, w: 3, replies: '1+ 2+ 3+', outcomes: 'pending pending met' },
    { n: 5, w: 3, replies: '5+ 1- 4+ 2- 3+', outcomes: 'pending pending pending pending met' },
    { n: 5, w: 3, replies: '1- 2- 3-', outcomes: 'pending pending failed' },
    { n: 5, w: 1, replies: '1- 2- 3- 4- 5-', outcomes: 'pending pending pending pending failed' },
  ])('n=$n w=$w: $replies -> $outcomes', ({ n, w, replies, outcomes }) => {
    expect(addAll(writeOf(n, w), replies)).toBe(outcomes);
  });

  it('counts a node once however often it answers, and by its first answer', () => {
    expect(addAll(writeOf(3, 2), '1+ 1+ 1- 1+ 2+')).toBe('pending pending pending pending met');
    expect(addAll(writeOf(3, 2), '1- 1+ 2+ 3+')).toBe('pending pending pending met');
  });

  it('stays met or failed whatever comes later, and counts on', () => {
    const met = writeOf(3, 1);
    expect(addAll(met, '1+ 2- 3+')).toBe('met met met');
    expect(met.owners).toBe(2);
    expect(addAll(writeOf(3, 3), '1- 2+ 3+')).toBe('failed failed failed');
  });

  it('stays failed when a fallback is named too late', () => {
    const tally = writeOf(1, 1);
    expect(addAll(tally, '1-')).toBe('failed');
    tally.addFallback(9, 1);
    expect(addAll(tally, '9+')).toBe('failed');
  });

  it('has failed from the start when there are fewer owners than needed', () => {
    expect(writeOf(2, 3).outcome).toBe('failed');
  });

  it('takes a fallback for the owner that it stands in for', () => {
    const tally = writeOf(3, 3);
    tally.addFallback(9, 3);
    expect(addAll(tally, '3- 1+ 2+ 9+')).toBe('pending pending pending met');
    expect([tally.owners, tally.fallbacks]).toEqual([2, 1]);
  });

  it('fails when owner and fallback are both lost', () => {
    const tally = writeOf(2, 2);
    tally.addFallback(9, 2);
    expect(addAll(tally, '2- 9-')).toBe('pending failed');
  });

  it('hopes for a second fallback when the first is lost', () => {
    const tally = writeOf(1, 1);
    tally.addFallback(8, 1);
    tally.addFallback(9, 1);
    expect(addAll(tally, '1- 8- 9+')).toBe('pending pending met');
  });

  it('gives one seat to an owner and its fallback together', () => {
    const tally = writeOf(3, 2);
    tally.addFallback(9, 1);
    expect(addAll(tally, '9+ 1+ 2+')).toBe('pending pending met');
    expect([tally.owners, tally.fallbacks]).toEqual([2, 0]);
  });

  it('never counts a fallback towards pw (fallback-is-no-owner)', () => {
    const tally = writeOf(3, 2, 2);
    tally.addFallback(9, 1);
    expect(addAll(tally, '9+ 2+ 3+')).toBe('pending pending met');
    const lost = writeOf(3, 2, 2);
    lost.addFallback(8, 1);
    lost.addFallback(9, 2);
    expect(addAll(lost, '8+ 9+ 1- 2-')).toBe('pending pending pending failed');
  });

  it('reports who acked, who failed and why, and of whom nothing was heard', () => {
    const tally = writeOf(3, 3);
    tally.addFallback(9, 3);
    tally.failed(3, 'down');
    tally.failed(3, 'timeout');
    tally.acked(9);
    tally.acked(1);
    expect(tally.report()).toEqual({ acked: [1, 9], failed: [{ node: 3, why: 'down' }], pending: [2] });
  });

  it('is told only of nodes that were asked', () => {
    const tally = writeOf(3, 2);
    expect(() => tally.acked(4)).toThrow('not asked');
    expect(() => tally.addFallback(2, 1)).toThrow('no owner');
    expect(() => tally.addFallback(9, 4)).toThrow('not asked');
  });
});

describe('the tally of a read', () => {
  const readOf = (r: number) => new ReplyTally(range(3), [{ of: range(3), total: r, owners: 0 }], 'unqueried');

  it('hopes for owners that were not asked yet', () => {
    const tally = readOf(2);
    tally.markQueried(1);
    tally.markQueried(2);
    expect(addAll(tally, '1- 2-')).toBe('pending failed');
  });

  it('reports as pending only whom it has asked', () => {
    const tally = readOf(2);
    tally.markQueried(1);
    tally.markQueried(2);
    tally.acked(2);
    tally.markQueried(2);
    expect(tally.report()).toEqual({ acked: [2], failed: [], pending: [1] });
  });
});

describe('whom a read should ask next', () => {
  it('is whoever a demand lacks, and then anybody who could take the place of another', () => {
    const tally = new ReplyTally(range(3), [{ of: range(3), total: 1, owners: 0 }], 'unqueried');
    expect(tally.benefitOf(1)).toBe('slot');
    tally.markQueried(1);
    expect([1, 2].map((node) => tally.benefitOf(node))).toEqual([undefined, 'spare']);
    tally.failed(1, 'down');
    expect(tally.benefitOf(2)).toBe('slot');
  });

  it('is an owner as long as owners are demanded, and nobody who counts for nothing', () => {
    const tally = new ReplyTally(range(3), [{ of: [1, 2], total: 1, owners: 1 }], 'unqueried');
    tally.addFallback(9, 1, 'unqueried');
    expect([9, 2, 3].map((node) => tally.benefitOf(node))).toEqual(['slot', 'owner', undefined]);
    tally.markQueried(9);
    expect([1, 2].map((node) => tally.benefitOf(node))).toEqual(['owner', 'owner']);
  });
});

interface Reply {
  readonly node: number;
  readonly acked: boolean;
}

interface Run {
  readonly owners: readonly number[];
  /** One of all owners, and sometimes one of some of them. */
  readonly requirements: readonly QuorumRequirement<number>[];
  readonly standIns: readonly { readonly fallback: number; readonly owner: number }[];
  /** At most one of each node. */
  readonly replies: readonly Reply[];
}

const shapes = fc.record({
  ...{ n: fc.nat(5), total: fc.integer({ min: 1, max: 4 }), owned: fc.nat(4) },
  part: fc.option(fc.record({ from: fc.nat(4), total: fc.nat(2), owners: fc.nat(2) }), { nil: undefined }),
});

const runs: fc.Arbitrary<Run> = shapes.chain(({ n, total, owned, part }) => {
  const owners = range(n);
  const all = { of: owners, total, owners: Math.min(total, owned) };
  const requirements = part === undefined ? [all] : [all, { ...part, of: owners.slice(part.from) }];
  const addFallback = fc.record({ owner: fc.nat(), used: fc.boolean() });
  return fc.tuple(addFallback, addFallback, addFallback).chain((drawn) => {
    const standIns = drawn.flatMap(({ owner, used }, index) =>
      used && n > 0 ? [{ fallback: 21 + index, owner: 1 + (owner % n) }] : [],
    );
    const nodes = [...owners, ...standIns.map(({ fallback }) => fallback)];
    const replies = fc.shuffledSubarray(nodes).chain((order) => fc.tuple(...order.map((node) => replyOf(node))));
    return replies.map((all) => ({ owners, requirements, standIns, replies: all }));
  });
});

function replyOf(node: number): fc.Arbitrary<Reply> {
  return fc.boolean().map((acked) => ({ node, acked }));
}

function range(n: number): number[] {
  return Array.from({ length: n }, (_, index) => index + 1);
}

function forAllRuns(check: (run: Run) => void): void {
  fc.assert(fc.property(runs, check), { numRuns: 500 });
}

function nodesOf(run: Run): number[] {
  return [...run.owners, ...run.standIns.map(({ fallback }) => fallback)];
}

function tallyOf(run: Run): ReplyTally<number> {
  const tally = new ReplyTally(run.owners, run.requirements, 'queried');
  for (const { fallback, owner } of run.standIns) tally.addFallback(fallback, owner);
  return tally;
}

function writeOf(n: number, w: number, pw = 0): ReplyTally<number> {
  return new ReplyTally(range(n), [{ of: range(n), total: w, owners: pw }], 'queried');
}

function add(tally: ReplyTally<number>, { node, acked }: Reply): QuorumOutcome {
  return acked ? tally.acked(node) : tally.failed(node, 'down');
}

/** Returns the outcomes, one after another. */
function addAll(tally: ReplyTally<number>, replies: string): string {
  const each = replies.split(' ');
  return each.map((text) => add(tally, { node: Number.parseInt(text, 10), acked: text.endsWith('+') })).join(' ');
}

/** Before the first reply and after each. */
function eachStep(run: Run, check: (tally: ReplyTally<number>, heard: ReadonlyMap<number, boolean>) => void): void {
  const tally = tallyOf(run);
  const heard = new Map<number, boolean>();
  check(tally, heard);
  for (const reply of run.replies) {
    add(tally, reply);
    heard.set(reply.node, reply.acked);
    check(tally, heard);
  }
}

function requirementIsMet({ requirements, standIns }: Run, counts: (node: number) => boolean): boolean {
  return requirements.every(({ of, total, owners }) => {
    const slots = of.filter(
      (owner) =>
        counts(owner) || standIns.some((addFallback) => addFallback.owner === owner && counts(addFallback.fallback)),
    );
    return of.filter(counts).length >= owners && slots.length >= total;
  });
}

/** Who had acked when the quorum was met. */
function ackedUntilMet(n: number, total: number, order: readonly number[]): readonly number[] {
  const tally = writeOf(n, total);
  for (const node of order) if (tally.acked(node) === 'met') return tally.report().acked;
  return [];
}
