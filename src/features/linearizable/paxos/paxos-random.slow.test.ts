import { describe, expect, it } from 'vitest';
import { runPaxos } from '../../../../test/support/paxos/paxos-schedule.ts';
import { times } from '../../../../test/support/times.ts';

const SCHEDULES = times({ all: 1000, long: 40_000 });

describe('writes that refuse conflicts, under random schedules', () => {
  it('are linearizable, and each is carried out once', { timeout: 3_600_000 }, () => {
    const sum = {
      answered: 0,
      crashes: 0,
      lostPromises: 0,
      forgotten: 0,
      forgottenInRounds: 0,
      alone: 0,
      losses: 0,
      stages: 0,
      repeated: 0,
      followed: 0,
      doubts: 0,
      rounds: 0,
      swaps: 0,
      hedges: 0,
      split: 0,
      storedPages: 0,
      fetchedPages: 0,
      cancelled: 0,
      outOfRange: 0,
    };
    for (let seed = 1; seed <= SCHEDULES; seed++) {
      const { violation, reached } = runPaxos(seed);
      expect(violation, `seed ${seed}`).toBeUndefined();
      for (const key of Object.keys(sum) as (keyof typeof sum)[]) sum[key] += reached[key];
    }
    // A schedule that reaches nothing interesting proves nothing.
    for (const [what, count] of Object.entries(sum)) expect(count, what).toBeGreaterThan(SCHEDULES / 100);
  });
});
