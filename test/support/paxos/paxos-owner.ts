import { ByteReader, ByteWriter } from '../../../src/core/bytes.ts';
import { type Container, EMPTY_CONTAINER, mergeRemote } from '../../../src/core/causality/container.ts';
import { type Actor, actorOf } from '../../../src/core/causality/dot.ts';
import { addDots, type DotSet, EMPTY_DOTS, hasDot, lastCounter } from '../../../src/core/causality/dot-set.ts';
import type { Timestamp } from '../../../src/core/causality/timestamp.ts';
import { NO_TIMESTAMP } from '../../../src/core/causality/timestamp.ts';
import {
  type Epoch,
  logIndex,
  memberNumber,
  type NodeId,
  nodeId,
  type ObjectKey,
  objectKey,
  partition,
} from '../../../src/core/ids.ts';
import { reduce } from '../../../src/core/reduction/reduction.ts';
import {
  type AcceptorReplica,
  Acceptors,
  type ReplyAfterFlush,
} from '../../../src/features/linearizable/acceptor/acceptors.ts';
import { KeptReplies } from '../../../src/features/linearizable/acceptor/kept-replies.ts';
import { KeyHistories } from '../../../src/features/linearizable/acceptor/key-histories.ts';
import { readPromiseReply, writePromiseReply } from '../../../src/features/linearizable/acceptor/paxos-messages.ts';
import { PromiseStore } from '../../../src/features/linearizable/acceptor/promise-store.ts';
import { ReceiptArchive } from '../../../src/features/linearizable/archive/receipt-archive.ts';
import { ballotOf } from '../../../src/features/linearizable/paxos/ballot.ts';
import { type ChunkId, ReceiptChunk } from '../../../src/features/linearizable/paxos/receipt-chunk.ts';
import { OwnVersions } from '../../../src/features/linearizable/proposer/own-versions.ts';
import type { AcceptorMessage, AcceptorReply } from '../../../src/features/linearizable/proposer/phase.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { Sequence, Store } from '../../../src/platform/contracts/ports.ts';
import type { MetaChange } from '../../../src/platform/contracts/store-change.ts';
import { HybridClock } from '../../../src/replication/replica/hybrid-clock.ts';

/** Both keys are in it. */
export const PARTITION = partition(0);
export const KEYS = [objectKey('names', 'a'), objectKey('names', 'b')] as const;

export const OLD = [0, 1, 2];
export const NEW = [1, 2, 3];
/** The owners in each stage of their change: stable, joint, switched, stable. A stage is also an epoch. */
export const SIDES = [[OLD], [OLD, NEW], [NEW, OLD], [NEW]];
export const nameOf = (id: number): NodeId => nodeId(`n${id}`);

const out = new ByteWriter();

interface Contents {
  readonly stored: ReadonlyMap<ObjectKey, Container>;
  readonly causalClock: DotSet;
  readonly records: ReadonlyMap<string, Uint8Array>;
  readonly sequence: Sequence;
}

const NOTHING: Contents = { stored: new Map(), causalClock: EMPTY_DOTS, records: new Map(), sequence: 0 };

/** One partition in the store of an owner. A crash takes what is not flushed. */
export class OwnerStore implements Pick<Store, 'meta' | 'visitMeta' | 'applyMeta' | 'durable'> {
  memory = NOTHING;
  disk = NOTHING;

  container(key: ObjectKey, { stored } = this.memory): Container {
    return stored.get(key) ?? EMPTY_CONTAINER;
  }

  change(change: Partial<Contents>): Sequence {
    const sequence = this.memory.sequence + 1;
    this.memory = { ...this.memory, ...change, sequence };
    return sequence;
  }

  put(key: ObjectKey, container: Container, causalClock = this.memory.causalClock): Sequence {
    return this.change({ stored: new Map(this.memory.stored).set(key, container), causalClock });
  }

  /** 0 if all is on the disk that tells of the key. */
  unflushed(key: ObjectKey): Sequence {
    const { memory, disk } = this;
    const isSame = memory.stored.get(key) === disk.stored.get(key);
    const isThere = this.container(key).siblings.length > 0;
    return isSame && (isThere || memory.causalClock === disk.causalClock) ? 0 : memory.sequence;
  }

  meta(key: string): Uint8Array | undefined {
    return this.memory.records.get(key);
  }

  visitMeta(prefix: string, visit: (key: string, value: Uint8Array) => void): void {
    for (const [key, value] of this.memory.records) if (key.startsWith(prefix)) visit(key, value);
  }

  applyMeta(changes: readonly MetaChange[]): Sequence {
    const records = new Map(this.memory.records);
    for (const { key, value } of changes)
      if (value === undefined) records.delete(key);
      else records.set(key, value);
    return this.change({ records });
  }

  /** No promise resolves within a world, which looks at the sequences itself. */
  durable(): Promise<void> {
    return new Promise(() => {});
  }
}

/** An owner of the keys, with what the product remembers of them. */
export class Owner {
  store = new OwnerStore();
  timestamps: HybridClock;
  promises: PromiseStore;
  /** Run by the next flush. */
  waiting: (() => void)[] = [];
  /** The stage of the change of owners that it knows, and the earliest that it still serves. */
  stage = 0;
  earliestStage = 0;
  /** After the loss of its disk: the owners from which it has fetched everything since. */
  fetched: Set<number> | undefined;
  /** The clocks of the others, as of the last exchange. */
  covered = new Map<number, DotSet>();
  /** The latest versions that it has proposed and a quorum has accepted. */
  ownVersions = new OwnVersions();
  histories = new KeyHistories();
  /** Stays empty: the updates of this model have short replies. */
  readonly keptReplies = new KeptReplies({ monotonicMs: () => 0 });
  archive = this.newArchive();
  /** The clocks of the others since they refuse the ballots that are in doubt. */
  doubtful: { readonly timestamp: Timestamp; readonly stage: number; readonly clocks: Map<number, DotSet> } | undefined;

  /** `life` grows with each start. `wallMs`: this owner's clock. */
  constructor(
    readonly id: number,
    public life: number,
    readonly wallMs: () => number,
  ) {
    this.timestamps = new HybridClock(this.store, wallMs);
    this.promises = new PromiseStore(this.store, this.timestamps);
  }

  /** It fetches no chunks, so its gaps stay. All names have few hashes, so most lookups search the chunks. */
  private newArchive(): ReceiptArchive {
    const recordOf = (key: ObjectKey, id: ChunkId) => `${key} ${JSON.stringify(id)}`;
    const chunks = {
      get: (key: ObjectKey, id: ChunkId) => {
        const bytes = this.store.meta(recordOf(key, id));
        return bytes && new ReceiptChunk(bytes);
      },
      put: (key: ObjectKey, { id, bytes }: ReceiptChunk) =>
        this.store.applyMeta([{ key: recordOf(key, id), value: bytes }]) > 0,
    };
    const peerClocks = { nowMs: () => this.wallMs() };
    return new ReceiptArchive({ chunks, peerClocks, checksum32: ({ length }) => length, onIncomplete() {} });
  }

  get actor(): Actor {
    return actorOf(memberNumber(this.id + 1), logIndex(this.life));
  }

  get name(): NodeId {
    return nameOf(this.id);
  }

  /** The product's acceptor, on what this start of the owner has. */
  get acceptors(): Acceptors {
    const { store, promises, histories, timestamps: hlc } = this;
    const check = ({ epoch: stage }: { readonly epoch: Epoch }): void => {
      this.stage = Math.max(this.stage, stage);
      if (stage < this.earliestStage || !SIDES[stage]?.flat().includes(this.id))
        throw new StoreError('conflict', 'not an owner in that stage');
    };
    return new Acceptors({
      promises,
      histories,
      hlc,
      replicas: { of: () => this.replica, ownership: { check }, capacity: { checkDisk() {} } },
      store: {
        causalClock: () => store.memory.causalClock,
        unflushed: (_, key) => store.unflushed(key),
        isBehind: false,
        hasSpaceFor: () => true,
      },
      servingState: { actorOf: () => (this.fetched ? undefined : this.actor), notReadyReason: () => 'catching up' },
      admit() {},
      currentView: () => undefined,
    });
  }

  private get replica(): AcceptorReplica {
    const { causalClock } = this.store.memory;
    return {
      causalClock,
      container: (key) => this.store.container(key),
      lastOwnCounter: (actor) => lastCounter(causalClock, actor),
      mayHaveSeen: (dot) => hasDot(causalClock, dot),
      commit: (key, _before, { stored, added }) => ({
        stored,
        ownDeletes: [],
        sequence: this.put(key, stored, addDots(causalClock, added)),
      }),
      merge: (key, stored, remote, dots) => {
        const merged = mergeRemote(stored, causalClock, remote, dots);
        const siblings = reduce((merged?.stored ?? stored).siblings, NO_TIMESTAMP);
        return this.put(key, { siblings, context: EMPTY_DOTS }, addDots(causalClock, merged?.added ?? []));
      },
    };
  }

  /** Handles a message of another owner. Errors: those of its acceptor. */
  vote(message: AcceptorMessage): ReplyAfterFlush<AcceptorReply> {
    const { acceptors } = this;
    if (message.kind === 'accept') return acceptors.accept(message.address, message.version);
    const { kind, address, ballot, baseline } = message;
    const { reply, sequence } = kind === 'query' ? acceptors.read(address) : acceptors.prepare(address, ballot);
    // The encoding is part of the protocol: it omits versions that are not later than the baseline.
    writePromiseReply(out.reset(), reply, ballotOf(baseline));
    return { reply: readPromiseReply(new ByteReader(out.view()), baseline), sequence };
  }

  put(key: ObjectKey, container: Container, causalClock?: DotSet): Sequence {
    const [gone] = this.store.container(key).siblings;
    if (gone !== undefined && container.siblings.length === 0) this.promises.beforePurge(PARTITION, key, gone);
    this.archive.onStored(key, container.siblings[0], gone);
    return this.store.put(key, container, causalClock);
  }

  flush(): void {
    this.store.disk = this.store.memory;
    const { waiting } = this;
    this.waiting = [];
    for (const done of waiting) done();
  }

  /** The process is gone, and with it all that is not on the disk. The next one begins. */
  restart(life: number): void {
    this.store.memory = this.store.disk;
    this.life = life;
    this.timestamps = new HybridClock(this.store, this.wallMs);
    this.promises = new PromiseStore(this.store, this.timestamps);
    this.waiting = [];
    this.covered = new Map();
    this.ownVersions = new OwnVersions();
    this.histories = new KeyHistories();
    this.archive = this.newArchive();
    this.doubtful = undefined;
  }

  loseDisk(life: number): void {
    this.store = new OwnerStore();
    this.fetched = new Set();
    this.restart(life);
  }
}
