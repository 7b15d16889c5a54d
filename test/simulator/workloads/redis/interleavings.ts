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
  /** It has taken all its steps, and they explain its reply. */
  readonly isDone: boolean;
  /** It has been overtaken, and has begun again. */
  readonly isRetry?: boolean;
  steps(state: S): Iterable<readonly [S, Phase<S>]>;
}

export interface Process<S> {
  readonly calledAt: number;
  /** Infinite if the outcome is unknown: then it may take any number of its steps, at any time after its call. */
  readonly returnedAt: number;
  /** The indexes of the processes that must be done before this one takes a step. */
  readonly follows: readonly number[];
  /** It has one step, and writes nothing. */
  readonly isRead: boolean;
  readonly start: Phase<S>;
}

export type Verdict =
  | { readonly kind: 'explained' }
  /** `blocked`: the index of the first process whose return no interleaving has reached. */
  | { readonly kind: 'violation' | 'too-long'; readonly blocked: number };

interface Configuration<S> {
  /** How many processes have returned. */
  readonly returned: number;
  readonly state: S;
  readonly phases: readonly Phase<S>[];
}

const CONFIGURATIONS_MAX = 500_000;

/**
 * Retries and unknown outcomes multiply the interleavings, but most histories need few of their steps. So the search
 * is depth first among the interleavings without such steps, then among those with one, and so on.
 */
export function searchInterleavings<S extends State>(initial: S, processes: readonly Process<S>[]): Verdict {
  const ordered = processes.map((one, index) => ({ ...one, index })).sort((a, b) => a.returnedAt - b.returnedAt || 0);
  const visited = new Set<string>();
  let stack: Configuration<S>[] = [{ returned: 0, state: initial, phases: processes.map(({ start }) => start) }];
  let deferred: Configuration<S>[] = [];
  for (let furthest = 0; ; ) {
    if (stack.length === 0) [stack, deferred] = [deferred.sort((a, b) => a.returned - b.returned), []];
    const next = stack.pop();
    if (next === undefined || visited.size >= CONFIGURATIONS_MAX)
      return { kind: next === undefined ? 'violation' : 'too-long', blocked: ordered[furthest]?.index ?? 0 };
    const { returned, state, phases } = next;
    const due = ordered[returned];
    if (due === undefined || due.returnedAt === Infinity) return { kind: 'explained' };
    const open = ordered.slice(returned).filter(({ calledAt }) => calledAt <= due.returnedAt);
    const id = [returned, state.id, ...open.map(({ index }) => phases[index]?.id)].join('\n');
    if (visited.has(id)) continue;
    visited.add(id);
    furthest = Math.max(furthest, returned);
    if (phases[due.index]?.isDone) {
      stack.push({ ...next, returned: returned + 1 });
      continue;
    }
    const steps = open
      .filter(({ follows }) => follows.every((earlier) => phases[earlier]?.isDone))
      .flatMap((process) =>
        Array.from(phases[process.index]?.steps(state) ?? [], ([after, phase]) => ({ process, after, phase })),
      );
    // Nothing is gained by postponing a read that this state explains.
    const read = steps.find(({ process, after }) => process.isRead && after === state);
    for (const { process, after, phase } of read === undefined ? steps.reverse() : [read]) {
      const isUnlikely = process.returnedAt === Infinity || phase.isRetry;
      (isUnlikely ? deferred : stack).push({ returned, state: after, phases: phases.with(process.index, phase) });
    }
  }
}
