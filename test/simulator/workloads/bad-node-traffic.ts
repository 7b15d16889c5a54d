import type { Operation } from '../planning/plan.ts';
import type { Dice } from '../world/chance.ts';
import type { LinearizableOperation } from './linearizable-keys.ts';
import type { BucketOperation } from './special-buckets.ts';
import { incrementOf, markerOf, type TypedOperation } from './typed-operations.ts';

export interface Traffic {
  readonly operations: Operation[];
  readonly bucketOperations: BucketOperation[];
  readonly typedOperations: TypedOperation[];
  readonly agreedOperations: LinearizableOperation[];
}

const WORKLOADS = ['siblings', 'keyed', 'lww', 'linearizable', 'linearizable', 'crdt'] as const;
const TIMEOUT_MS = 2000;
const CLIENTS = 4;
const BATCH_MAX = 8;
/** The checkers take quadratic time in the requests for a key, so a hot CRDT is followed by another. */
const CRDT_OPERATIONS_MAX = 20;

interface Common {
  readonly id: number;
  readonly atMs: number;
  readonly node: number;
  readonly key: number;
  readonly timeoutMs: number;
  readonly batch?: number;
}

/**
 * Draws requests that one bad node must not delay: all have default quorums, and CRDT operations have an
 * `Idempotency-Key`. A run has one or two workloads, so that each kind of request is frequent in it.
 */
export class TrafficDraw {
  readonly drawn: Traffic = { operations: [], bucketOperations: [], typedOperations: [], agreedOperations: [] };
  private readonly workloads: readonly (typeof WORKLOADS)[number][];
  /** Shares of the requests. */
  private readonly shares: Readonly<Record<'reads' | 'deletes' | 'batches' | 'listings' | 'checked' | 'ttl', number>>;
  private readonly crdtOperations = new Map<number, number>();
  private requests = 0;

  constructor(
    private readonly dice: Dice,
    private readonly keys: number,
    /** Additions to sets are not hedged, so they are drawn only if no node forwards them. */
    private readonly hasSets: boolean,
  ) {
    this.workloads = [dice.pick(WORKLOADS), dice.pick(WORKLOADS)];
    this.shares = {
      reads: dice.pick([0.3, 0.5, 0.8]),
      deletes: dice.pick([0, 0.2]),
      batches: dice.pick([0, 0, 0.1]),
      listings: dice.pick([0, 0.1]),
      checked: dice.pick([0, 0.5]),
      ttl: dice.pick([0, 0, 0, 0.3]),
    };
  }

  /** Adds one request, or one batch. */
  add(atMs: number, node: number): void {
    const { dice, shares } = this;
    const workload = dice.pick(this.workloads);
    const isRead = dice.chance(shares.reads);
    const batch = !isRead && dice.chance(shares.batches) ? this.requests : undefined;
    for (let left = batch === undefined ? 1 : dice.whole(2, BATCH_MAX); left > 0; left--) {
      const [id, key] = [this.requests++, dice.whole(0, this.keys - 1)];
      const common = { id, atMs, node, key, timeoutMs: TIMEOUT_MS, ...(batch !== undefined && { batch }) };
      const kind = isRead ? 'get' : dice.chance(shares.deletes) ? 'delete' : 'put';
      if (workload === 'siblings') this.addWithSiblings(common, kind);
      else if (workload === 'linearizable') this.addLinearizable(common, kind);
      else if (workload === 'crdt') this.addCrdt(common, isRead);
      else this.drawn.bucketOperations.push({ ...common, kind, bucket: workload === 'lww' ? 'last' : 'once' });
    }
  }

  private addWithSiblings(common: Common, kind: 'get' | 'put' | 'delete'): void {
    const { dice, shares } = this;
    const isListing = kind === 'get' && dice.chance(shares.listings);
    this.drawn.operations.push({
      ...common,
      kind: isListing ? 'list' : kind,
      client: dice.whole(0, CLIENTS - 1),
      level: isListing ? 'one' : 'quorum',
      owners: 0,
      context: kind !== 'get' && dice.chance(shares.checked) ? 'seen' : 'none',
    });
  }

  /** `LinearizableKeys` sends some of the plain puts as Redis updates, and half of the others with a key. */
  private addLinearizable(common: Common, kind: 'get' | 'put' | 'delete'): void {
    const { dice, shares } = this;
    this.drawn.agreedOperations.push({
      ...common,
      kind: kind === 'get' ? 'read' : kind,
      ...(kind !== 'get' && dice.chance(shares.checked) && { condition: dice.pick(['seen', 'written', 'present']) }),
      ...(kind === 'put' && dice.chance(shares.ttl) && { ttlMs: dice.whole(100, 1500) }),
    });
  }

  private addCrdt(common: Common, isRead: boolean): void {
    const earlier = this.crdtOperations.get(common.key) ?? 0;
    const type = this.hasSets && common.key % 2 === 1 ? 'set' : 'counter';
    const key = common.key + this.keys * Math.floor(earlier / CRDT_OPERATIONS_MAX);
    const by = incrementOf(earlier % CRDT_OPERATIONS_MAX);
    const step = type === 'counter' ? ({ kind: 'increment', field: '', by } as const) : markerOf(type, common.id);
    if (!isRead) this.crdtOperations.set(common.key, earlier + 1);
    const request = isRead ? ({ kind: 'get', steps: [] } as const) : ({ kind: 'change', steps: [step] } as const);
    this.drawn.typedOperations.push({ ...common, ...request, type, key, again: [] });
  }
}
