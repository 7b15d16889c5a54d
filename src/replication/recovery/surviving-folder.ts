import { RECOVERIES_KEPT } from '../../core/cluster/cluster-identity.ts';
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import { highestIncarnation, secondsOf } from '../../core/cluster/incarnations.ts';
import { newRecoveryId, recoveredState } from '../../core/cluster/recovery.ts';
import { type EntryId, foundingState } from '../../core/raft/types.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { Random, Store } from '../../platform/contracts/ports.ts';
import { type StoreIdentity, storedIdentity } from '../../storage/folder-format/identity.ts';
import { CatchUp } from '../membership/joining/catch-up.ts';
import { foundersRecord, newIdentity } from '../membership/joining/data-folder.ts';
import { encodeState } from '../membership/raft-group/command-codec.ts';
import { clusterStateIn, RaftStorage } from '../membership/raft-group/raft-storage.ts';

/**
 * The data folder of a stopped node, from which the metadata group can be bootstrapped again after it has lost its
 * majority for good (E8, {@link recoveredState}), as etcd does with `--force-new-cluster`. Its objects are not changed.
 */
export class SurvivingFolder {
  readonly identity: StoreIdentity;
  /** With every change in the folder's log, committed or not: the lost group may have acknowledged it. */
  readonly state: ClusterState;
  /** Of several folders, the one with the highest term, then the highest index, has the latest state. */
  readonly last: EntryId;
  private readonly storage: RaftStorage;

  /** Errors: FatalError (2) when the folder has no cluster state. */
  constructor(private readonly store: Store) {
    this.storage = new RaftStorage(store);
    const identity = storedIdentity(store);
    const raft = this.storage.load();
    const last = raft?.entries.at(-1) ?? raft?.snapshot;
    const state = raft === undefined || last === undefined ? undefined : clusterStateIn(raft, last.index);
    if (identity === undefined || last === undefined || state === undefined) {
      throw new FatalError('it has no record of a cluster, so no metadata group can start from it', 2);
    }
    this.identity = identity;
    this.state = state;
    this.last = { index: last.index, term: last.term };
  }

  /**
   * Bootstraps a new metadata group with this folder's node as its only member, in one atomic change of the folder.
   * Returns the recovery number. The node has to catch up with all other owners, since any of them may have writes that
   * this folder lacks. `access`: that of the new group.
   *
   * Errors: FatalError when the cluster's log indexes are used up.
   */
  async bootstrap(random: Random, wallMs: number, access = this.state.access): Promise<number> {
    const { identity, last, store } = this;
    const before = { ...this.state, access };
    const highest = highestIncarnation(before.members, last.index, secondsOf(wallMs));
    const recovery = newRecoveryId(highest, () => random.next());
    if (recovery === undefined)
      throw new FatalError('this cluster cannot be recovered any more: its log indexes are used up');
    const recoveries = [...(identity.recoveries ?? []), recovery].slice(-RECOVERIES_KEPT);
    const renewed = newIdentity({ ...identity, clusterId: before.clusterId }, random, { recoveries });
    const { state, at } = recoveredState(before, identity.node, renewed.identity.store, recovery, last.term);
    const raft = foundingState({ ...state.metadata, outgoing: [] }, encodeState(state), at);
    const sequence = this.storage.create(raft, [
      ...renewed.changes,
      foundersRecord(state.members),
      // The new group starts with this folder's retirements, so there is nothing new to examine.
      CatchUp.ofWholeFolder({ isUnexamined: new CatchUp(store).isUnexamined }),
    ]);
    await store.durable(sequence, 'flush');
    return recovery;
  }
}
