/** Load balancing: selects the process for the next connection. */

/** A process as seen by its supervisor. */
export interface Candidate {
  readonly isReady: boolean;
  /** Whether its heartbeats are missing. */
  readonly isSilent: boolean;
  /** Whether it has reached its limit of connections, including those to its own port. */
  readonly isFull: boolean;
  /** Its open connections. */
  readonly open: number;
  /** Connections assigned to it that it has not accepted yet. */
  readonly waiting: number;
}

/**
 * Least connections: selects the process with the fewest among those that can serve, or else among the others, which can at least report why they
 * cannot. Of equal ones, the first. Undefined if there is none.
 */
export function chooseProcess<One extends Candidate>(candidates: Iterable<One>): One | undefined {
  let best: One | undefined;
  for (const one of candidates) if (best === undefined || preference(one, best) < 0) best = one;
  return best;
}

/** A comparator: negative if `a` is the better choice. */
function preference(a: Candidate, b: Candidate): number {
  return (
    Number(a.isSilent) - Number(b.isSilent) ||
    Number(b.isReady) - Number(a.isReady) ||
    Number(a.isFull) - Number(b.isFull) ||
    a.open + a.waiting - b.open - b.waiting
  );
}
