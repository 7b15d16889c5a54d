import { actorOf } from '../../src/core/causality/dot.ts';
import { logIndex, memberNumber, type NodeId, nodeId, partition } from '../../src/core/ids.ts';
import type { FeedStep } from '../../src/features/feeds/change-feed.ts';
import type {
  GetRequest,
  GetResult,
  ListKeysRequest,
  ListKeysResult,
  WriteRequest,
  WriteResult,
} from '../../src/replication/coordinator/api.ts';
import { MemoryNodeApi } from './memory-node-api.ts';

/** A store whose reads wait until they are released, and which reports when one has arrived. */
export class WaitingStore extends MemoryNodeApi {
  readonly order: string[] = [];
  private readonly held: (() => void)[] = [];
  private arrived: (() => void) | undefined;

  override async get(request: GetRequest): Promise<GetResult> {
    this.order.push(`get ${request.key}`);
    this.arrived?.();
    await new Promise<void>((resolve) => this.held.push(resolve));
    return super.get(request);
  }

  override write(request: WriteRequest): Promise<WriteResult> {
    this.order.push(`put ${request.key}`);
    return super.write(request);
  }

  reads(count: number): Promise<void> {
    return new Promise((resolve) => {
      this.arrived = () => {
        if (this.held.length + 1 >= count) resolve();
      };
    });
  }

  letGo(): void {
    for (const resolve of this.held.splice(0)) resolve();
  }
}

/** Keeps the last request. */
export class RecordingStore extends MemoryNodeApi {
  asked: GetRequest | WriteRequest | undefined;

  forget(): void {
    this.asked = undefined;
  }

  override get(request: GetRequest): Promise<GetResult> {
    this.asked = request;
    return super.get(request);
  }

  override write(request: WriteRequest): Promise<WriteResult> {
    this.asked = request;
    return super.write(request);
  }
}

/** Lists two keys on two pages, and feeds the second one, which waits until it is released. */
export class LateStore extends MemoryNodeApi {
  letGo: () => void = () => {};
  private readonly late = new Promise<void>((resolve) => {
    this.letGo = resolve;
  });
  override readonly feeds = {
    loadGoal: async () => new Map(),
    begin: (): FeedStep => ({ events: [], positions: [], cursor: 'first' }),
    next: async (): Promise<FeedStep> => {
      await this.late;
      const event = { kind: 'change', partition: partition(0), entry: { key: this.second } } as const;
      return { events: [event], positions: [], cursor: 'second' };
    },
  };

  constructor(private readonly second = 'second') {
    super();
  }

  override async list({ cursor }: ListKeysRequest): Promise<ListKeysResult> {
    if (cursor === undefined) return { entries: [{ key: 'first' }], cursor: 'first', isComplete: true };
    await this.late;
    return { entries: [{ key: this.second }], cursor: undefined, isComplete: true };
  }
}

/** More than the network buffers hold. */
export const LARGE_BYTES = 16 * 1024 * 1024;

/** Every read returns one large value, and listings and feeds never end. */
export class LargeStore extends MemoryNodeApi {
  private readonly sibling = {
    ...{ value: Buffer.alloc(LARGE_BYTES, 'v'), contentType: '', meta: [], timestampMs: 0 },
    dot: { actor: actorOf(memberNumber(1), logIndex(1)), counter: 1 },
  };
  private readonly entry = { key: 'k', found: { context: '', siblings: [this.sibling] } };
  override readonly feeds = {
    loadGoal: async () => new Map(),
    begin: (): FeedStep => ({ events: [], positions: [], cursor: '' }),
    next: async (): Promise<FeedStep> => {
      const event = { kind: 'change', partition: partition(0), entry: this.entry } as const;
      return { events: [event], positions: [], cursor: '' };
    },
  };

  override async get(request: GetRequest): Promise<GetResult> {
    return { ...(await super.get(request)), siblings: [this.sibling] };
  }

  override async list(): Promise<ListKeysResult> {
    return { entries: [this.entry], cursor: 'k', isComplete: true };
  }
}

/** Two members never confirm a change of properties. */
export class PartitionedStore extends MemoryNodeApi {
  private readonly cutOff = [nodeId('n4'), nodeId('n5.2')];

  override putBucket(...change: Parameters<MemoryNodeApi['putBucket']>): Promise<readonly NodeId[]> {
    return super.putBucket(...change).then(() => this.cutOff);
  }

  override putSettings(...change: Parameters<MemoryNodeApi['putSettings']>): Promise<readonly NodeId[]> {
    return super.putSettings(...change).then(() => this.cutOff);
  }
}
