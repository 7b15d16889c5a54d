import type { Container } from '../../../core/causality/container.ts';
import type { Actor, Dot } from '../../../core/causality/dot.ts';
import { addDots, type DotSet, hasDot, isSubset } from '../../../core/causality/dot-set.ts';
import type { Partition } from '../../../core/ids.ts';
import type { Store } from '../../../platform/contracts/ports.ts';

interface DeferredDotsDeps {
  readonly store: Pick<Store, 'causalClock'>;
  readonly ownActor: () => Actor | undefined;
}

/**
 * Keeps gaps out of the clock that requests use, while a replica fetches writes in another order than they were made
 * (rule deferred-dots). Each would add a gap, and every request copies and sends the clock.
 *
 * A deferred dot stays in the context of its key instead, so the shorter clock is still right for each key. The stored
 * clock gets every dot at once: a crash leaves nothing special behind, and the deferral can end at any time.
 *
 * While dots are deferred, the owner refuses syncs, counts, and queries for its clock alone: they would take it for the
 * list of all its writes.
 */
export class DeferredDots {
  /** The clock that the replica is catching up with. */
  private target: DotSet | undefined;
  /** The stored clock without the deferred dots, if there are any. */
  private shortClock: DotSet | undefined;

  constructor(
    private readonly partition: Partition,
    private readonly deps: DeferredDotsDeps,
  ) {}

  get exist(): boolean {
    return this.shortClock !== undefined;
  }

  get causalClock(): DotSet {
    return this.shortClock ?? this.deps.store.causalClock(this.partition);
  }

  /** Whether the replica is still fetching writes, and `causalClock` has them all. */
  isBehind(causalClock: DotSet): boolean {
    return this.target !== undefined && this.exist && isSubset(this.target, causalClock);
  }

  /** Defers the dots of this clock from now on, however they arrive. */
  begin(target: DotSet): void {
    this.target = target;
  }

  /** Gives the clock the dots that were deferred so far. */
  release(): void {
    this.shortClock = undefined;
  }

  end(): void {
    this.target = undefined;
    this.release();
  }

  /** Call it before a change is stored. Returns the container to store. */
  prepare(container: Container, added: readonly Dot[]): Container {
    if (this.target === undefined) return container;
    const deferred = added.filter((dot) => this.isDeferred(dot));
    if (deferred.length === 0) return container;
    this.shortClock = this.causalClock;
    return { siblings: container.siblings, context: addDots(container.context, deferred) };
  }

  onStored(added: readonly Dot[]): void {
    if (this.shortClock === undefined) return;
    const others = added.filter((dot) => !this.isDeferred(dot));
    this.shortClock = addDots(this.shortClock, others);
  }

  /** Never a dot of this process, which takes its next one from the clock. */
  private isDeferred(dot: Dot): boolean {
    return this.target !== undefined && hasDot(this.target, dot) && dot.actor !== this.deps.ownActor();
  }
}
