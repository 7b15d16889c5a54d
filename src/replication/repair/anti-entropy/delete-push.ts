import { ByteWriter } from '../../../core/bytes.ts';
import { fill, versionBytes } from '../../../core/causality/container.ts';
import type { ObjectKey, Partition } from '../../../core/ids.ts';
import { tryStore } from '../../../platform/contracts/errors.ts';
import { CallBatcher } from '../../../platform/rpc/call-batcher.ts';
import { BackgroundJob, DONE, type Progress } from '../../../platform/scheduling/background-job.ts';
import type { ServingState } from '../../membership/serving-state.ts';
import { writeBlock } from '../../replica/messages/block.ts';
import { REPLICATE } from '../../replica/messages/replicate.ts';
import type { RepairDeps } from '../repair-deps.ts';

interface DeletePushDeps extends RepairDeps<'self' | 'clock' | 'calls' | 'replicas' | 'detector' | 'currentView'> {
  readonly servingState: Pick<ServingState, 'actorOf'>;
}

/** Within this time, a hot key is written again, and its deletes travel with that write. */
const DELAY_MS = 10;
const KEYS_MAX = 256;
/** Sending a larger object once more would cost more than the gap. */
const OBJECT_BYTES_MAX = 16 * 1024;
const TIMEOUT_MS = 2000;

/**
 * Sends the other owners the writes with which this one has deleted the losers of races (rule ranked-races).
 *
 * Until they have such a write, it is a gap in their clocks. They store every other write of the partition with a
 * context meanwhile, and once more without it later. This only saves that work: a sync brings whatever is not sent.
 */
export class DeletePush extends BackgroundJob {
  private readonly keys = new Map<ObjectKey, Partition>();
  private readonly batcher: CallBatcher;
  private readonly out = new ByteWriter();

  constructor(private readonly deps: DeletePushDeps) {
    super(deps.clock, () => this.pushAll());
    this.batcher = new CallBatcher(deps.calls, REPLICATE);
  }

  add(partition: Partition, key: ObjectKey): void {
    if (this.keys.size === KEYS_MAX) return;
    if (this.keys.size === 0) this.wake(DELAY_MS);
    this.keys.set(key, partition);
  }

  private pushAll(): Progress {
    for (const [key, partition] of this.keys) tryStore(() => this.push(partition, key));
    this.keys.clear();
    return DONE;
  }

  /** The message is that of a coordinator, so only an owner that could coordinate sends it. Errors: storage-failed. */
  private push(partition: Partition, key: ObjectKey): void {
    const { self, clock, replicas, detector, servingState, currentView } = this.deps;
    const view = currentView();
    if (view === undefined || servingState.actorOf(partition) === undefined) return;
    const owners = view.servingOwnersOf(partition).map(({ id }) => id);
    if (!owners.includes(self)) return;
    const replica = replicas.of(partition);
    const container = fill(replica.container(key), replica.causalClock);
    const dots = versionBytes(container.siblings) > OBJECT_BYTES_MAX ? [] : replica.unsentDeletes.take(key);
    if (dots.length === 0) return;
    writeBlock(this.out.reset(), [{ epoch: view.epoch, partition, key, dots, container }]);
    const peers = owners.filter((id) => id !== self && detector.isUp(id, clock.monotonicMs()));
    for (const peer of peers) this.batcher.call(peer, this.out.view(), TIMEOUT_MS, () => {});
  }
}
