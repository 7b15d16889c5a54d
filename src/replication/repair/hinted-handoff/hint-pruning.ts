import type { DotSet } from '../../../core/causality/dot-set.ts';
import type { Member } from '../../../core/cluster/cluster-state.ts';
import type { Partition } from '../../../core/ids.ts';
import { memoized } from '../../../core/memoized.ts';
import { tryStore } from '../../../platform/contracts/errors.ts';
import { BackgroundJob, DONE, type Progress } from '../../../platform/scheduling/background-job.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { HintName } from '../../replica/hints/hint-store.ts';
import type { RepairDeps } from '../repair-deps.ts';
import { durableClocks } from './owner-clocks.ts';

export type HintPruningDeps = RepairDeps<'self' | 'store' | 'hints' | 'calls' | 'clock' | 'detector' | 'currentView'>;

/** The limits of one round. */
const HINTS_MAX = 256;
const BYTES_MAX = 4 * 1024 * 1024;

/**
 * Keeps the hints of busy keys from growing by a dot with every write (rule hints-list-dots). A hint may omit a dot
 * that every running owner has on disk, if there is one: anti-entropy brings it from there to the hint's target.
 * Each wake begins one round.
 */
export class HintPruning extends BackgroundJob {
  constructor(private readonly deps: HintPruningDeps) {
    super(deps.clock, () => this.prune(), { writesTo: deps.store });
  }

  /** A hint whose owners do not reply is due again with its next write. */
  private async prune(): Promise<Progress> {
    const view = this.deps.currentView();
    if (view === undefined) return DONE;
    const due = this.deps.hints.takeDueForPruning(HINTS_MAX, BYTES_MAX);
    const asked = new Map<Member, Set<Partition>>();
    const witnesses = due.map((hint) => {
      const owners = this.witnessesOf(view, hint);
      for (const owner of owners) memoized(asked, owner, () => new Set()).add(hint.partition);
      return { hint, owners };
    });
    const replies = new Map(
      await Promise.all(
        Array.from(
          asked,
          async ([owner, partitions]) => [owner, await this.clocksOf(view, owner, partitions)] as const,
        ),
      ),
    );
    for (const { hint, owners } of witnesses) {
      const clocks = owners.flatMap((owner) => {
        const causalClock = replies.get(owner)?.get(hint.partition);
        return causalClock === undefined ? [] : [causalClock];
      });
      // A failed store ends the process by itself.
      if (clocks.length > 0 && clocks.length === owners.length) tryStore(() => this.deps.hints.prune(hint, clocks));
    }
    return DONE;
  }

  private witnessesOf(view: MembershipView, { target, partition }: HintName): readonly Member[] {
    const { self, detector, clock } = this.deps;
    const isRunning = ({ id }: Member): boolean => id === self || detector.mayCoordinate(id, clock.monotonicMs());
    return view.servingOwnersOf(partition).filter((owner) => owner.number !== target && isRunning(owner));
  }

  /** This node's own clocks need no flush: they precede the pruned hint in the log. */
  private async clocksOf(
    view: MembershipView,
    { id }: Member,
    partitions: ReadonlySet<Partition>,
  ): Promise<ReadonlyMap<Partition, DotSet> | undefined> {
    const { self, store, calls } = this.deps;
    if (id === self) return new Map(Array.from(partitions, (one) => [one, store.causalClock(one)]));
    return new Promise((done) => durableClocks(calls, id, view.epoch, [...partitions], done));
  }
}
