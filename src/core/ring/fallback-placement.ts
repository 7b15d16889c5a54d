/**
 * Which fallback may replace which owner (rule fallback-machine-spread).
 *
 * The copy of a write for one owner is at that owner or at one of its fallbacks, and moves from the fallback to the
 * owner when the hint is delivered. Laws:
 *
 * 1. Wherever each copy is, the copies for any `w` owners are on as many machines as any `w` owners are, for every `w`.
 *    So a quorum that counts fallbacks is spread as widely as a quorum of owners, and hinted handoff keeps it so.
 * 2. A fallback on the owner's own machine is always allowed.
 *
 * Counting machines when the write is acknowledged would not be enough. Two fallbacks, each beside the other's owner,
 * are on two machines only until one of them has delivered its hint.
 */

export interface Substitution<N> {
  readonly owner: N;
  readonly fallback: N;
}

export class FallbackPlacement<N> {
  /** `sides`: the owners of a partition. While these change, the old and the new ones: each side needs a quorum. */
  constructor(
    private readonly sides: readonly (readonly N[])[],
    private readonly machineOf: (node: N) => string,
  ) {}

  /**
   * Gives each of the `missing` owners the first candidate that is unused and allowed, if there is one. Owners with
   * fewer choices are served first. Returns the substitutions that it adds to `made`.
   */
  assign(
    missing: readonly N[],
    candidates: readonly N[],
    made: readonly Substitution<N>[] = [],
  ): readonly Substitution<N>[] {
    const all = [...made];
    const mayReplace = (owner: N) => (fallback: N) => this.keepsSpread([...all, { owner, fallback }]);
    const choicesOf = (owner: N): number => this.firstUnused(candidates, made).filter(mayReplace(owner)).length;
    for (const owner of missing.toSorted((a, b) => choicesOf(a) - choicesOf(b))) {
      const fallback = this.firstUnused(candidates, all).find(mayReplace(owner));
      if (fallback !== undefined) all.push({ owner, fallback });
    }
    return all.slice(made.length);
  }

  /** The first unused candidate of each machine. Only machines matter here, so the others need not be tried. */
  private firstUnused(candidates: readonly N[], made: readonly Substitution<N>[]): readonly N[] {
    const first = new Map<string, N>();
    for (const candidate of candidates) {
      const machine = this.machineOf(candidate);
      if (!first.has(machine) && !made.some(({ fallback }) => fallback === candidate)) first.set(machine, candidate);
    }
    return [...first.values()];
  }

  /** Whether no set of machines may hold more copies than the fullest set of that size holds without fallbacks. */
  private keepsSpread(substitutions: readonly Substitution<N>[]): boolean {
    return this.sides.every((owners) => {
      const limits = this.mostReplicas(owners, []);
      return this.mostReplicas(owners, substitutions).every(
        (replicas, index) => replicas <= (limits[index] ?? replicas),
      );
    });
  }

  /** Returns upper bounds of the copies on any one machine, on any two, and so on. */
  private mostReplicas(owners: readonly N[], substitutions: readonly Substitution<N>[]): readonly number[] {
    const replicas = new Map<string, number>();
    for (const owner of owners) {
      const fallbacks = substitutions.filter((one) => one.owner === owner).map(({ fallback }) => fallback);
      for (const machine of new Set([owner, ...fallbacks].map(this.machineOf)))
        replicas.set(machine, (replicas.get(machine) ?? 0) + 1);
    }
    let sum = 0;
    return [...replicas.values()]
      .sort((a, b) => b - a)
      .map((count) => {
        sum += count;
        return Math.min(sum, owners.length);
      });
  }
}
