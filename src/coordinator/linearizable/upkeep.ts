import { ByteWriter, decoded } from '../../core/bytes.ts';
import { type DotSet, isSubset, readDotSet } from '../../core/causality/dot-set.ts';
import type { Stamp } from '../../core/causality/stamp.ts';
import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import { bucketOf, type Epoch, keyOf, type NodeId, type ObjectKey, type Partition } from '../../core/ids.ts';
import { ballotOf, compareBallots } from '../../core/paxos/ballot.ts';
import { REQUEST_MS_MAX } from '../../core/paxos/linearizable-write.ts';
import { StoreError } from '../../errors.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { Timer } from '../../ports.ts';
import { METHOD } from '../../protocol.ts';
import type { Promises } from '../../replica/promises.ts';
import { writeFloorRequest } from '../../replica/vote-messages.ts';
import { type LinearizableDeps, readLinearizable } from './requests.ts';

/** Poll interval. It starts short, since promises may be in doubt after a crash, and doubles each time. */
const LOOK_MS_MIN = 1000;
const LOOK_MS_MAX = 10_000;
const KEYS_PER_LOOK = 100;
const READ_MS = 5000;
const ANSWER_MS = 5000;

/**
 * Resolves promises of interrupted requests by reading the key: the read makes the owners agree on the current version again if a promise is in its
 * way. Promises never just time out.
 */
export class AgreedUpkeep {
  private timer: Timer | undefined;

  private readonly doubts: PromiseDoubts;

  constructor(
    private readonly needs: LinearizableDeps,
    private readonly promises: Promises,
  ) {
    this.doubts = new PromiseDoubts(needs, promises);
  }

  start(ms = LOOK_MS_MIN): void {
    this.timer = this.needs.clock.after(ms, () => {
      this.look();
      this.start(Math.min(LOOK_MS_MAX, 2 * ms));
    });
  }

  stop(): void {
    this.timer?.cancel();
  }

  private look(): void {
    const { peerClocks, currentView, self, replica, permissions } = this.needs;
    const view = currentView();
    if (view === undefined) return;
    // All changes of owners before the grant have arrived with it.
    if (permissions.actor !== undefined) this.promises.restarted(view.partitionsOf(self));
    this.doubts.look(view);
    for (const { partition, key } of this.promises.before(peerClocks.nowMs() - REQUEST_MS_MAX, KEYS_PER_LOOK)) {
      const [held] = replica.copy(partition).container(key).siblings;
      // A repair may have brought the promised version, or a later one.
      const isKept = compareBallots(this.promises.of(partition, key), ballotOf(held)) <= 0;
      if (isKept || !view.owns(self, partition)) this.promises.discard(partition, key);
      // If only a majority were asked, the others could agree without this node, and its promise would remain.
      else this.readFromAll(key);
    }
  }

  private readFromAll(key: ObjectKey): void {
    const bucket = bucketOf(key);
    const view = this.needs.currentView();
    if (view === undefined || consistencyOf(view.state, bucket) !== 'conflicts') return;
    readLinearizable(this.needs, { bucket, key: keyOf(key), timeoutMs: READ_MS, r: 'all' }).catch((error: unknown) => {
      // The next poll retries it.
      if (!(error instanceof StoreError)) throw error;
    });
  }
}

/** The causal clocks of the other owners, since they refuse the ballots in doubt. */
interface Inquiry {
  readonly since: Epoch;
  readonly doubt: Stamp;
  readonly clocks: Map<NodeId, DotSet>;
}

/**
 * Recovers the acceptor state of Paxos. A node that has lost its data does not know what it had promised and accepted, and one that has crashed does
 * not know its promises. Until they are resolved, reads of keys without a value need a ballot if they rely on this node's answer.
 *
 * So the node makes all other owners refuse ballots from before the loss. Once it has everything that they had accepted by then, nothing that it has
 * forgotten can take effect.
 */
class PromiseDoubts {
  private readonly inquiries = new Map<Partition, Inquiry>();

  constructor(
    private readonly needs: LinearizableDeps,
    private readonly promises: Promises,
  ) {}

  /** Call this periodically. */
  look(view: MembershipView): void {
    if (![...view.state.buckets.values()].some(({ conflict }) => conflict === 'refuse')) return;
    const { self, stamps, permissions } = this.needs;
    for (const [partition, doubt] of this.promises.doubts()) {
      const isStable = view.owns(self, partition) && view.otherSideOf(partition).length === 0;
      // The others would refuse all ballots until their clocks have passed it.
      if (!isStable || permissions.actorOf(partition) === undefined || doubt >= stamps.last) continue;
      const others = view.readersOf(partition).filter(({ id }) => id !== self);
      const inquiry = this.inquiryFor(partition, view.since(partition), doubt);
      const silent = others.filter(({ id }) => !inquiry.clocks.has(id));
      for (const { id } of silent) this.ask(id, view.epoch, partition, inquiry);
      if (silent.length === 0) this.conclude(partition, inquiry);
    }
  }

  private inquiryFor(partition: Partition, since: Epoch, doubt: Stamp): Inquiry {
    const known = this.inquiries.get(partition);
    if (known?.since === since && known.doubt === doubt) return known;
    const inquiry = { since, doubt, clocks: new Map<NodeId, DotSet>() };
    this.inquiries.set(partition, inquiry);
    return inquiry;
  }

  private ask(owner: NodeId, epoch: Epoch, partition: Partition, { doubt, clocks }: Inquiry): void {
    writeFloorRequest(message.reset(), { epoch, partition, floor: doubt });
    this.needs.calls.call(owner, METHOD.floor, message.view(), ANSWER_MS, (answer) => {
      // Owners that do not answer are asked again.
      const clock = answer.kind === 'reply' ? decoded(() => readDotSet(answer.body)) : undefined;
      if (clock !== undefined) clocks.set(owner, clock);
    });
  }

  private conclude(partition: Partition, { doubt, clocks }: Inquiry): void {
    const own = this.needs.replica.copy(partition).causalClock;
    if (![...clocks.values()].every((clock) => isSubset(clock, own))) return;
    this.promises.endDoubt(partition, doubt);
    this.inquiries.delete(partition);
  }
}

const message = new ByteWriter();
