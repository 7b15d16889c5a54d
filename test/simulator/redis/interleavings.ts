/**
 * Searches for an interleaving that explains a history whose operations have several atomic steps, with choices among
 * them. `../linearizability` cannot express these. If each operation has one step, this checks linearizability, by
 * Lowe's just-in-time search (2017): steps are taken only when some operation has to return.
 */

/** States with the same `id` behave the same. */
interface State {
  readonly id: string;
}

/** How far an operation has come. Phases of one operation with the same `id` behave the same. */
export interface Phase<S> {
  readonly id: string;
  /** Whether the steps so far explain its reply. */
  readonly mayReturn: boolean;
  steps(state: S): Iterable<readonly [S, Phase<S>]>;
}

export interface Process<S> {
  readonly calledAt: number;
  /** Infinite if the outcome is unknown: then it may take any number of its steps, at any time after its call. */
  readonly returnedAt: number;
  /** The indexes of the processes that must be able to return before this one takes a step. */
  readonly follows: readonly number[];
  readonly start: Phase<S>;
}

export type Verdict =
  | { readonly kind: 'explained' | 'too-long' }
  /** `blocked`: the index of the first process whose return no interleaving reaches. */
  | { readonly kind: 'violation'; readonly blocked: number };

const CONFIGURATIONS_MAX = 300_000;

export function searchInterleavings<S extends State>(initial: S, processes: readonly Process<S>[]): Verdict {
  // The order in which steps are tried: that of the returns, which leaves unknown outcomes to the last.
  const ordered = processes.map((one, index) => ({ ...one, index })).sort((a, b) => a.returnedAt - b.returnedAt || 0);
  const visited = new Set<string>();
  let furthest = 0;
  const explains = (returned: number, state: S, phases: readonly Phase<S>[]): boolean => {
    const open = ordered.slice(returned);
    const [due] = open;
    if (due === undefined || due.returnedAt === Infinity) return true;
    const configuration = `${state.id}\n${open.map(({ index }) => phases[index]?.id).join('\n')}`;
    if (visited.has(configuration) || visited.size >= CONFIGURATIONS_MAX) return false;
    visited.add(configuration);
    furthest = Math.max(furthest, returned);
    if (phases[due.index]?.mayReturn && explains(returned + 1, state, phases)) return true;
    for (const { index, calledAt, follows } of open) {
      if (calledAt > due.returnedAt || !follows.every((earlier) => phases[earlier]?.mayReturn)) continue;
      for (const [after, phase] of phases[index]?.steps(state) ?? [])
        if (explains(returned, after, phases.with(index, phase))) return true;
    }
    return false;
  };
  const starts = processes.map(({ start }) => start);
  if (explains(0, initial, starts)) return { kind: 'explained' };
  if (visited.size >= CONFIGURATIONS_MAX) return { kind: 'too-long' };
  return { kind: 'violation', blocked: ordered[furthest]?.index ?? 0 };
}
