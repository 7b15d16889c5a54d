import { VALUE_BYTES_MAX } from '../../support/redis-updates.ts';
import { Dice } from '../world/chance.ts';
import type { ClusterShape, Plan } from './plan.ts';
import { seedOf } from './swarm.ts';

export const COLLECTION_TYPES = ['list', 'hash', 'set', 'zset'] as const;
export type CollectionType = (typeof COLLECTION_TYPES)[number];

export interface CollectionOperation {
  readonly id: number;
  readonly atMs: number;
  readonly node: number;
  /** Also the name of the key. */
  readonly type: CollectionType;
  readonly kind: 'add' | 'remove' | 'read' | 'delete';
  /** How many members an `add` has, or of how many `add`s a `remove` takes the members away. */
  readonly count: number;
  readonly memberBytes: number;
  readonly timeoutMs: number;
  /** For how long a slow read waits between the head and the pages. */
  readonly forMs?: number;
}

/** Longer than the sweeper's grace period, so that pages are deleted among the faults. */
const STRETCH = 2;
const OFFSET_MS_MAX = 200;

/** Clients grow and shrink large Redis collections. */
export function withCollections(plan: Plan): Plan {
  const { seed, shape, healMs } = plan;
  const dice = new Dice(seedOf(seed, 'collections'));
  return {
    ...plan,
    shape: shapeForPages(shape),
    healMs: STRETCH * healMs,
    collectionOperations: drawOperations(dice, shape.nodes, STRETCH * healMs),
  };
}

export function withQuota(plan: Plan): Plan {
  if (plan.collectionOperations === undefined) return plan;
  return { ...plan, collectionQuota: new Dice(seedOf(plan.seed, 'quotas')).whole(50_000, 400_000) };
}

export function withSlowReaders(plan: Plan): Plan {
  if (plan.collectionOperations === undefined) return plan;
  const dice = new Dice(seedOf(plan.seed, 'slow-readers'));
  const slowed = (one: CollectionOperation): CollectionOperation =>
    one.kind === 'read' && dice.chance(0.4) ? { ...one, forMs: dice.whole(500, 15_000) } : one;
  return { ...plan, collectionOperations: plan.collectionOperations.map(slowed) };
}

export function shapeForPages(shape: ClusterShape): ClusterShape {
  const { exchange } = shape;
  return {
    ...shape,
    // Clocks that differ by a minute may keep linearizable keys from being written.
    clocks: shape.clocks.map((clock) => ({ ...clock, offsetMs: clock.offsetMs % OFFSET_MS_MAX })),
    durability: 'flush',
    valueBytes: VALUE_BYTES_MAX,
    partitions: Math.min(shape.partitions, 8),
    // With a page or two in each reply, hundreds of pages would not arrive in time.
    ...(exchange && { exchange: { keys: 8 * exchange.keys, bytes: 100 * exchange.bytes, dots: 8 * exchange.dots } }),
  };
}

/** A member of a few kB fills half a page, so that a tree has three levels after a few writes. */
function drawOperations(dice: Dice, nodes: number, healMs: number): readonly CollectionOperation[] {
  const types = [dice.pick(COLLECTION_TYPES), dice.pick(COLLECTION_TYPES)];
  const [deletes, removes, bursts] = [dice.pick([0, 0, 0.04]), dice.pick([0.1, 0.25]), dice.pick([0.1, 0.6])];
  const impatience = dice.pick([0, 0.05, 0.3]);
  let atMs = 0;
  return Array.from({ length: dice.whole(40, 110) }, (_, id) => {
    atMs = dice.chance(bursts) ? Math.min(healMs, atMs + dice.skewed(0, 20)) : dice.next() * healMs;
    const write = dice.chance(deletes) ? 'delete' : dice.chance(removes) ? 'remove' : 'add';
    const kind = dice.chance(0.25) ? 'read' : write;
    return {
      id,
      atMs,
      node: dice.whole(0, nodes - 1),
      type: dice.pick(types),
      kind,
      count: kind === 'remove' ? dice.pick([1, 1, 2, 4, 100]) : dice.whole(1, 8),
      memberBytes: dice.pick([20, 1000, 3000, 3000, 9000]),
      timeoutMs: dice.chance(impatience) ? dice.whole(1, 30) : 2000,
    };
  });
}
