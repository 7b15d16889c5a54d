export interface Candidate {
  readonly isReady: boolean;
  /** Whether it passes `/readyz?quorum=true`. Then it serves like the others, even if it has never been ready. */
  readonly hasQuorum: boolean;
  readonly isSilent: boolean;
  /** Whether it has reached its limit of connections, including those to its own port. */
  readonly isFull: boolean;
  readonly open: number;
  /** Connections assigned to it that it has not accepted yet. */
  readonly waiting: number;
}

/** Least connections, preferring processes that can serve. The others can at least report why they cannot. */
export function chooseProcess<One extends Candidate>(candidates: Iterable<One>): One | undefined {
  let best: One | undefined;
  for (const one of candidates) if (best === undefined || preference(one, best) < 0) best = one;
  return best;
}

function preference(a: Candidate, b: Candidate): number {
  return (
    Number(a.isSilent) - Number(b.isSilent) ||
    Number(b.hasQuorum) - Number(a.hasQuorum) ||
    Number(b.hasQuorum || b.isReady) - Number(a.hasQuorum || a.isReady) ||
    Number(a.isFull) - Number(b.isFull) ||
    a.open + a.waiting - b.open - b.waiting
  );
}
