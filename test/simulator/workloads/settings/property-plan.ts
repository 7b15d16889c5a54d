import type { BucketProperties } from '../../../../src/core/cluster/bucket-properties.ts';
import type { Plan } from '../../planning/plan.ts';
import { seedOf } from '../../planning/swarm.ts';
import { Dice } from '../../world/chance.ts';
import { absencesIn, drawVisit } from './absence.ts';
import type { Quorums } from './call.ts';
import { oftenSynchronised } from './clock-bounds.ts';

interface Target {
  readonly atMs: number;
  readonly node: number;
  readonly bucket: string;
}

export interface Change extends Target {
  readonly kind: 'change';
  readonly properties: BucketProperties;
  /** If set, two concurrent changes merge: this node sets `ttl` and `valueBytes`, and `node` sets the others. */
  readonly ttlNode?: number;
}

/** A read at `node`, and then concurrent writes with its context. */
export interface Update extends Target {
  readonly kind: 'put' | 'keyed put' | 'delete';
  readonly id: number;
  readonly key: string;
  readonly quorums: Quorums;
  readonly writers: readonly Writer[];
}

export interface Writer {
  readonly node: number;
  /** Left out: the bucket's. */
  readonly ttlMs?: number;
}

export type PropertyOperation = Change | Update;

export function withPropertyChanges(plan: Plan): Plan {
  const dice = new Dice(seedOf(plan.seed, 'bucket-settings'));
  const buckets = Array.from({ length: dice.whole(2, 5) }, (_, number) => `properties-${number}`);
  const quorumDice = new Dice(seedOf(plan.seed, 'bucket-settings') + 2);
  const mergeDice = new Dice(seedOf(plan.seed, 'bucket-settings') + 3);
  const changes = buckets
    .flatMap((bucket) => drawChanges(dice, plan, bucket))
    .map((change) => withSloppy(quorumDice, change))
    .map((change) =>
      mergeDice.chance(0.5) ? change : { ...change, ttlNode: mergeDice.whole(0, plan.shape.nodes - 1) },
    );
  const updates: Update[] = [];
  for (let id = dice.whole(60, 140); id > 0; id--) updates.push(drawUpdate(dice, plan, buckets, id, updates.at(-1)));
  return {
    ...plan,
    shape: oftenSynchronised(plan),
    propertyOperations: [...changes, ...updates].filter(({ atMs }) => atMs < plan.healMs),
  };
}

/** Adds buckets that change their `conflict` early in a node's absence, and are written during the rest of it. */
export function withChangesDuringAbsences(plan: Plan): Plan {
  const dice = new Dice(seedOf(plan.seed, 'bucket-settings') + 1);
  const all = [...(plan.propertyOperations ?? [])];
  for (const [index, absence] of absencesIn(plan).entries()) {
    const bucket = `properties-absence${index}`;
    const [before, after] = dice.chance(0.8) ? (['lww', 'siblings'] as const) : (['siblings', 'lww'] as const);
    const node = (absence.node + dice.whole(1, plan.shape.nodes - 1)) % plan.shape.nodes;
    all.push(
      { kind: 'change', bucket, node, atMs: 0, properties: { conflict: before } },
      { kind: 'change', bucket, node, atMs: absence.fromMs + dice.skewed(0, 2000), properties: { conflict: after } },
    );
    for (let number = 0; number < 20; number++) {
      const visit = drawVisit(dice, plan, absence);
      const { writers, ...update } = drawUpdate(dice, plan, [bucket], 1000 * (index + 1) + number);
      const near = writers.map((writer) => (dice.chance(0.7) ? { ...writer, node: visit.node } : writer));
      all.push({ ...update, ...visit, key: `k${dice.whole(0, 9)}`, writers: near });
    }
  }
  return { ...plan, propertyOperations: all.filter(({ atMs }) => atMs < plan.healMs) };
}

/** A change to `lww` discards the siblings of all earlier writes, and would hide their loss. So there are few. */
function drawChanges(dice: Dice, { shape, healMs }: Plan, bucket: string): readonly Change[] {
  const times = Array.from({ length: dice.pick([1, 1, 1, 2, 3, 5]) }, () => healMs * (0.1 + 0.6 * dice.next()));
  const lwwParity = dice.pick([0, 0, 0, 1]);
  const level = () => dice.pick(['one', 'quorum', 'all', 'local_quorum'] as const);
  return [dice.whole(0, 200), ...times.sort((a, b) => a - b)].map((atMs, step) => ({
    kind: 'change',
    atMs,
    node: dice.whole(0, shape.nodes - 1),
    bucket,
    properties: {
      conflict: step % 2 === lwwParity ? 'lww' : 'siblings',
      ...(dice.chance(0.4) && { r: level() }),
      ...(dice.chance(0.4) && { w: level() }),
      ...(dice.chance(0.25) && { ttl: dice.pick(['2s', '30d']) }),
      ...(dice.chance(0.15) && { valueBytes: dice.whole(5, 6) }),
    },
  }));
}

function withSloppy(dice: Dice, change: Change): Change {
  return dice.chance(0.5) ? change : { ...change, properties: { ...change.properties, sloppy: dice.chance(0.3) } };
}

/** Each key gets a few updates in a row. More of them would replace the values whose loss is to be noticed. */
function drawUpdate(
  dice: Dice,
  { shape, healMs }: Plan,
  buckets: readonly string[],
  id: number,
  last?: Update,
): Update {
  const nodeNear = (node?: number): number =>
    node !== undefined && dice.chance(0.6) ? node : dice.whole(0, shape.nodes - 1);
  const node = nodeNear(last?.node);
  const target =
    last !== undefined && dice.chance(0.55)
      ? { bucket: last.bucket, key: last.key, atMs: last.atMs + dice.skewed(0, 3000) }
      : { bucket: dice.pick(buckets), key: `k${id}`, atMs: healMs * dice.next() };
  const kind = dice.pick<Update['kind']>(
    target.key === last?.key ? ['put', 'keyed put', 'delete'] : ['put', 'keyed put'],
  );
  return {
    ...target,
    id,
    node,
    kind,
    quorums: dice.pick(['strict', 'bucket', 'one', 'one']),
    writers: Array.from({ length: dice.pick([1, 2, 2, 3]) }, () => ({
      node: nodeNear(node),
      ...(kind !== 'delete' && dice.chance(0.2) && { ttlMs: dice.whole(200, 4000) }),
    })),
  };
}
