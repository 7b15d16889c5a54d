import { checkLinearizable, describeViolation } from '../../simulator/linearizability/check-linearizable.ts';
import { linearizableRegister } from '../../simulator/linearizability/linearizable-register.ts';
import { Dice } from '../../simulator/world/chance.ts';
import { KEYS } from './paxos-owner.ts';
import { PaxosWorld, type WorldOptions } from './paxos-world.ts';

/** The kinds of worlds take turns, so that a seed always means the same. */
const WORLDS: readonly WorldOptions[] = [
  {},
  { changesOwners: true },
  { losesDisks: true },
  { isBusy: true, losesDisks: true },
  { isSlow: true },
  { competes: true },
  { hedges: true },
  { hedges: true },
];

export interface PaxosRun {
  readonly reached: PaxosWorld['reached'] & { readonly answered: number };
  /** Undefined if the history of each key is linearizable. */
  readonly violation: string | undefined;
}

/** Runs one random schedule of requests for two keys, and looks for orders that explain all answers. */
export function runPaxos(seed: number): PaxosRun {
  const world = new PaxosWorld(new Dice(seed), WORLDS[seed % WORLDS.length]);
  world.run(12);
  const verdicts = KEYS.map((key) => checkLinearizable(linearizableRegister, world.clients.historyOf(key)));
  const found = verdicts.find((verdict) => verdict.kind === 'violation');
  const violation = found === undefined ? world.clients.wronglyApplied : describeViolation(linearizableRegister, found);
  return { reached: { ...world.reached, answered: world.clients.answered }, violation };
}
