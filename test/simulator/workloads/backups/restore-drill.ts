import { timestampMs } from '../../../../src/core/causality/timestamp.ts';
import { consistencyOf } from '../../../../src/core/cluster/bucket-properties.ts';
import type { ClusterState } from '../../../../src/core/cluster/cluster-state.ts';
import { bucketOf, keyOf, type ObjectKey } from '../../../../src/core/ids.ts';
import { isPageKey } from '../../../../src/core/pages/page-keys.ts';
import { lastTimestamp } from '../../../../src/core/reduction/reduction.ts';
import { isRecordKey } from '../../../../src/core/ring/record-keys.ts';
import { hasCrdtEntries } from '../../../../src/core/versions/encoded-version.ts';
import { mergeBackups } from '../../../../src/features/backups/merged-backups.ts';
import { type RestoredCluster, restoredCluster } from '../../../../src/features/backups/restored-cluster.ts';
import { messageOf } from '../../../../src/platform/contracts/errors.ts';
import { MemoryStateTable } from '../../../support/memory-devices.ts';
import { get, put, remove, valuesOf } from '../../../support/requests.ts';
import { seededRandom } from '../../../support/rpc-ports.ts';
import { undelivered } from '../../checkers/at-rest.ts';
import { checkCounts } from '../../checkers/counts.ts';
import { dueLock } from '../../checkers/locks.ts';
import { remains } from '../../checkers/remains.ts';
import { idOf } from '../../planning/cluster-shape.ts';
import type { Plan } from '../../planning/plan.ts';
import { Simulation } from '../../simulation.ts';
import { Tally } from '../../totals.ts';
import { mix } from '../../world/chance.ts';
import { describeMoves, describeUnready } from '../../world/stalls.ts';
import { wallMsOf } from '../../world/world.ts';
import type { BackupRound } from './backup-plan.ts';
import { checkFolders, RestoredData } from './restored-data.ts';
import type { NodeBackup } from './take-backup.ts';
import { type JournalEntry, journalOf } from './write-journal.ts';

export interface BackupSet {
  readonly round: BackupRound;
  readonly backups: readonly NodeBackup[];
  /** All that were stored until the last backup ended. */
  readonly writes: readonly JournalEntry[];
  /** The latest that any node knew when the last backup ended. It may be in none of the backups. */
  readonly lastState: ClusterState;
}

const SETTLE_MS = 40_000;
const LOOK_MS = 500;

/** Does what `quorate restore --new-cluster` does, starts that cluster in a simulation of its own, and judges it. */
export class RestoreDrill {
  private readonly restored: Simulation;
  private readonly backups: readonly NodeBackup[];

  constructor(
    private readonly original: Simulation,
    private readonly set: BackupSet,
  ) {
    const { round, writes } = set;
    // The command says to leave out a node that had not heard of its own join.
    const backups = set.backups.filter(({ identity, metadata }) =>
      metadata.state.members.some(({ id }) => id === identity.node),
    );
    const kept = backups.filter(({ identity }) => round.omitted === undefined || identity.node !== idOf(round.omitted));
    this.backups = kept.length === 0 ? backups : kept;
    const { hashes } = original.machine(0).options;
    this.restored = new Simulation(planOf(original, round), hashes, new Tally(), original.trace);
    const writtenMs = timestampMs(lastTimestamp(writes.flatMap(({ added }) => added)));
    const startMs = Math.max(writtenMs, ...backups.map(({ endedMs }) => endedMs));
    for (const { clock } of this.restored.machines) clock.offsetMs = startMs - wallMsOf(this.restored.world, clock);
  }

  async run(): Promise<void> {
    const { original, restored, set, backups } = this;
    original.say('world', `restores a new cluster: ${JSON.stringify(set.round)}`);
    const laterWrites = journalOf(restored, 'not told');
    const cluster = await this.restore();
    const { writes, lastState } = set;
    const data = new RestoredData({ original, restored, cluster, backups, writes, lastState, laterWrites });
    await this.eventually(
      () => this.unready() ?? undelivered(restored)[0] ?? dueLock(restored) ?? data.divergence() ?? remains(restored),
    );
    if (restored.violations.length === 0) data.check();
    await this.eventually(() => restored.found(this.failedProbe()));
    if (restored.violations.length === 0) checkCounts(restored);
    for (const { checker, what } of restored.violations)
      original.violated('backups', `in the cluster restored from backups ${set.round.id}, ${checker}: ${what}`);
    original.world.note(restored.world.events);
    original.tally.note('a cluster was restored');
    if (cluster.splitFactor > 1) original.tally.note('a restore split the partitions');
    if (cluster.state.target !== undefined) original.tally.note('a restored cluster continued a move');
  }

  private async restore(): Promise<RestoredCluster> {
    const { restored, backups } = this;
    const { seed, shape } = restored.plan;
    const { hashes } = restored.machine(0).options;
    const cluster = restoredCluster(backups, seededRandom(seed), { partitions: shape.partitions });
    const folders = backups.map((backup) => ({ ...backup, target: new MemoryStateTable() }));
    await mergeBackups(folders, cluster, hashes, async () => {});
    checkFolders(restored, folders, hashes.checksum32);
    for (const machine of restored.machines) {
      if (!cluster.state.members.some(({ id, state }) => id === machine.id && state !== 'down')) continue;
      machine.disk.wipe(folders.find(({ identity }) => identity.node === machine.id)?.target);
      machine.loseFolder();
      machine.start();
    }
    return cluster;
  }

  private unready(): string | undefined {
    const { restored } = this;
    if (!restored.allServe()) return describeUnready(restored.members);
    if (!restored.isInPlace) return describeMoves(restored.machines);
    const scanning = restored.members.find(({ id, node, store }) =>
      node?.membership.view?.partitionsOf(id).some((partition) => store?.needsRecount(partition)),
    );
    if (scanning !== undefined) return `${scanning.id} has not counted its keys`;
    const [deletion] = restored.clusterState?.deletions?.running ?? [];
    return deletion && `${deletion.bucket} is still being deleted`;
  }

  private async eventually(find: () => Promise<string | undefined> | string | undefined): Promise<void> {
    const { restored } = this;
    const endMs = restored.world.nowMs + SETTLE_MS;
    while (restored.violations.length === 0) {
      await restored.until(LOOK_MS, () => false);
      const found = await find();
      if (found === undefined) return;
      if (restored.world.nowMs >= endMs) restored.violated('liveness', `after ${SETTLE_MS} ms: ${found}`);
    }
  }

  /** Replaces the key of each bucket that was written last. */
  private async failedProbe(): Promise<string | undefined> {
    const ofClients = this.set.writes.filter(({ key }) => !isPageKey(key) && !isRecordKey(key));
    const last = new Map(ofClients.map((one) => [bucketOf(one.key), one]));
    const failures = [...last.values()].map(({ key, added }, index) =>
      this.probe(key, hasCrdtEntries(added), index).catch((error: unknown) => `${key}: ${messageOf(error)}`),
    );
    return (await Promise.all(failures)).find((failure) => failure !== undefined);
  }

  private async probe(objectKey: ObjectKey, isCrdt: boolean, index: number): Promise<undefined> {
    const { restored } = this;
    const { members, clusterState } = restored;
    const [bucket, key] = [bucketOf(objectKey), keyOf(objectKey)];
    await members[index % members.length]?.ask(async ({ api, keys }) => {
      // An interrupted conversion blocks its bucket until the properties are set again.
      if (clusterState && consistencyOf(clusterState, bucket) === 'converting')
        await api.putBucket(bucket, {}, LOOK_MS);
      await keys.get(get(key, { bucket }));
      const values = isCrdt || clusterState?.buckets.get(bucket)?.quotaBytes !== undefined ? [] : ['new'];
      await keys.write(remove(key, { bucket, w: 'quorum' }));
      for (const value of values) await keys.write(put(key, value, { bucket, w: 'quorum', ttlMs: SETTLE_MS }));
      const shown = valuesOf(await keys.get(get(key, { bucket, r: 'quorum' })));
      if (String(shown) !== String(values)) restored.violated('writes', `${objectKey} has [${shown}], not [${values}]`);
    });
  }
}

/** The new cluster has no faults and no clients. Its cluster.yaml lists all machines, which may be members by now. */
function planOf({ plan, machines }: Simulation, { id, splitFactor }: BackupRound): Plan {
  // A retirement would add the writes that no backup has to the clocks, by which the data is judged.
  const shape = { ...plan.shape, retirementMs: 3 * SETTLE_MS };
  const partitions = shape.partitions * splitFactor;
  return {
    seed: mix(plan.seed, id + 1),
    shape: { ...shape, nodes: machines.length, spares: 0, upgraded: 0, clocks: [], partitions },
    operations: [],
    faults: [],
    healMs: 0,
  };
}
