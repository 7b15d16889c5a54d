import type { Container } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import type { ObjectKey, Partition } from '../../../core/ids.ts';
import type { Removal } from '../../../core/key-change.ts';
import type { PendingChange } from '../../../core/reduction/reconcile.ts';
import type { KeyAddress } from '../../../replication/replica/messages/key-address.ts';
import type { WriteToStore } from '../../../replication/replica/writes/client-write.ts';
import type { RemovalRecorder } from '../../linearizable/acceptor/removal-recorder.ts';
import { authorshipOfWrite, authorshipsOfChange } from './marks.ts';
import { FIRST_WITH_CUTS } from './poll.ts';
import type { Recording } from './recording.ts';

interface MarkerDeps {
  /** That of the follower. */
  readonly recording: () => Recording | undefined;
  readonly isFollowerExpected: () => boolean;
  readonly hasFormat: (format: number) => boolean;
}

/** Adds marks (./marks.ts) to the follower's recording. Without one, it does no work. */
export class Marker implements RemovalRecorder {
  constructor(private readonly deps: MarkerDeps) {}

  /** Also without a recording of its own: this node may just have crashed, and the other owners record. */
  get needsQuorum(): boolean {
    const { recording, isFollowerExpected, hasFormat } = this.deps;
    return (recording() !== undefined || isFollowerExpected()) && hasFormat(FIRST_WITH_CUTS);
  }

  get recordsAlone(): boolean {
    return this.deps.recording()?.backlog.isStamped === false;
  }

  onInstalled(partition: Partition, key: ObjectKey, before: Container, change: PendingChange): void {
    const { stamped } = this;
    if (stamped === undefined) return;
    const authorships = authorshipsOfChange(before, change);
    if (authorships.length > 0) stamped.take(authorships.map((one) => ({ kind: 'mark', partition, key, ...one })));
  }

  onCoordinated({ partition, key, idempotencyKey, change }: WriteToStore, dots: readonly Dot[]): void {
    const { stamped } = this;
    if (stamped === undefined) return;
    const authorship = authorshipOfWrite(dots, idempotencyKey, change.kind === 'delete');
    if (authorship.cause !== 'change') stamped.take([{ kind: 'mark', partition, key, ...authorship }]);
  }

  onAccepted({ partition, key }: KeyAddress, dot: Dot, removal: Removal): void {
    const { stamped } = this;
    if (stamped === undefined) this.recordAlone(key);
    else stamped.take([{ kind: 'mark', partition, key, dots: [dot], cause: removal === 'key' ? 'delete' : 'change' }]);
  }

  recordAlone(key: ObjectKey): void {
    this.deps.recording()?.take([{ kind: 'delete-request', key }]);
  }

  /** The recording, if its follower can read marks. */
  private get stamped(): Recording | undefined {
    const recording = this.deps.recording();
    return recording?.backlog.isStamped ? recording : undefined;
  }
}
