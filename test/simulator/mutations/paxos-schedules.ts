import { wrongSituations } from '../../support/paxos/hand-made.ts';
import { runPaxos } from '../../support/paxos/paxos-schedule.ts';
import type { Violation } from '../simulation.ts';

/** One random schedule of requests for one key of a bucket that refuses conflicts, after those that were made by hand. */
export function paxosSchedule(seed: number): readonly Violation[] {
  const { violation } = runPaxos(seed);
  const found = violation === undefined ? wrongSituations() : [...wrongSituations(), violation];
  return found.map((what) => ({ checker: 'agreement', what }));
}
