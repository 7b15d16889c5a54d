import type { Excuse } from '../excuses.ts';
import type { Simulation } from '../simulation.ts';
import type { Machine } from '../world/machine.ts';

/**
 * Why an owner may still store something whose time is over: its clock is wrong, so it drops nothing; or the clocks are
 * still so far apart that the time of most nodes may have been set back.
 */
export function whyStillStored({ machines, isTimeSteady }: Simulation, owner: Machine): Excuse | undefined {
  const isWrong = ({ node }: Machine): boolean => node?.membership.peerClocks.agrees === false;
  return isWrong(owner) || (!isTimeSteady && machines.some(isWrong)) ? 'clocks differed' : undefined;
}
