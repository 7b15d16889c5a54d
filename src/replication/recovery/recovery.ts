import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import type { Partition } from '../../core/ids.ts';
import type { Calls } from '../../platform/rpc/calls.ts';
import { DamageRepair, type DamageRepairDeps } from './damage-repair.ts';
import { examineFolder, type FolderDeps } from './examine-folder.ts';
import { awaitedMembers, LostKeySearch, type LostKeySearchDeps } from './lost-key-search.ts';
import { PreviousIncarnations, pruneRetired, RetiredHints } from './previous-incarnations.ts';
import {
  RETIREMENT,
  type RetirementHandlerDeps,
  Retirements,
  type RetirementsDeps,
  retirementHandler,
} from './retirements.ts';

export type RecoveryDeps = FolderDeps &
  Omit<DamageRepairDeps, 'calls'> &
  Omit<LostKeySearchDeps, 'calls'> &
  Omit<RetirementsDeps, 'calls' | 'previous' | 'hasAllData'>;

const NONE_RETIRED: ClusterState['retirements'] = new Map();

/**
 * The facade of everything that follows the loss, restoration or damage of a data folder, and of the retirement of
 * previous incarnations (docs/recovery.md). All of it is rare or runs in the background. Only `previous.check` is
 * on the path of requests.
 */
export class Recovery {
  readonly previous: PreviousIncarnations;
  private readonly memberDeps: RetirementHandlerDeps;
  private readonly retiredHints: RetiredHints;
  private retirements: Retirements | undefined;
  private lostKeys: LostKeySearch | undefined;
  private damage: DamageRepair | undefined;
  /** Entries of previous incarnations that were removed from this node's clocks, since the start. */
  pruned = 0;

  /** Errors: storage-failed. */
  constructor(private readonly deps: RecoveryDeps) {
    this.previous = new PreviousIncarnations(deps.store, () => deps.currentView()?.state.retirements ?? NONE_RETIRED);
    const hasAllData = (partition: Partition) => this.hasAllData(partition);
    this.memberDeps = { ...deps, previous: this.previous, hasAllData };
    this.retiredHints = new RetiredHints(deps);
  }

  get restored(): number {
    return this.damage?.restored ?? 0;
  }

  /** Messages rejected since the start because they brought a write of a previous incarnation. */
  get rejected(): number {
    return this.previous.rejected;
  }

  /** Whether records are damaged or lost, while a member that may have copies of them is unreachable. */
  get awaitsMembers(): boolean {
    const { replicas, currentView } = this.deps;
    const view = currentView();
    return replicas.damaged.count > 0 && view !== undefined && awaitedMembers(this.deps, view).length > 0;
  }

  get clockEntries(): number {
    const { replicas, self, currentView } = this.deps;
    const partitions = currentView()?.partitionsOf(self) ?? [];
    return partitions.reduce((sum, partition) => sum + replicas.of(partition).causalClock.length, 0);
  }

  serve(calls: Calls): void {
    calls.serve(RETIREMENT, retirementHandler(this.memberDeps));
  }

  /** Prepares a restored or damaged folder before the incarnation takes effect. Errors: storage-failed. */
  examine(state: ClusterState): Promise<void> {
    return examineFolder(this.deps, state);
  }

  start(calls: Calls): void {
    this.lostKeys = new LostKeySearch({ ...this.deps, calls });
    this.damage = new DamageRepair({ ...this.deps, calls });
    this.retirements = new Retirements({ ...this.deps, ...this.memberDeps, calls });
    this.retirements.start();
  }

  stop(): void {
    this.retirements?.stop();
    this.retiredHints.stop();
  }

  /** Call it when clocks have grown. Errors: storage-failed. */
  pruneRetired(): void {
    const { store, self, currentView, isStopped } = this.deps;
    const view = currentView();
    if (view === undefined || isStopped()) return;
    // While dots are deferred, the stored clock is long and keeps changing.
    const partitions = view.partitionsOf(self).filter((one) => !this.deps.replicas.of(one).deferredDots.exist);
    this.pruned += pruneRetired(store, view, partitions);
    this.retiredHints.discard(view.state.retirements);
  }

  /** Restores damaged and lost records, for a few seconds. Errors: storage-failed. */
  async restoreDamaged(): Promise<void> {
    await this.lostKeys?.run();
    await this.damage?.run();
  }

  private hasAllData(partition: Partition): boolean {
    return !this.deps.catchUp.isPending(partition) && this.deps.replicas.of(partition).scan.hasAllData;
  }
}
