import { type Container, dotsOf, fill } from '../../core/causality/container.ts';
import { type DotSet, runCount, union } from '../../core/causality/dot-set.ts';
import { TOKEN_CHARACTERS_MAX } from '../../core/contexts/context-token.ts';

/** The least that a run of dots takes in a message or a token. */
export const RUN_BYTES = 2;
const TOKEN_RUNS_MAX = ((TOKEN_CHARACTERS_MAX / 4) * 3) / RUN_BYTES;

/**
 * Like {@link fill}, for a container that only becomes a client's token, and is never merged. If the clock has more
 * gaps than fit there, it is narrowed as the token would be, before each key of a page pays for them.
 */
export function fillForClient(stored: Container, causalClock: DotSet): Container {
  if (runCount(causalClock) <= TOKEN_RUNS_MAX) return fill(stored, causalClock);
  const firstRuns = causalClock.map(({ actor, runs }) => ({ actor, runs: runs.slice(0, 2) }));
  return fill(stored, union(firstRuns, dotsOf(stored)));
}
