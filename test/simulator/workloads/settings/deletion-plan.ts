import type { BucketProperties } from '../../../../src/core/cluster/bucket-properties.ts';
import type { Plan } from '../../planning/plan.ts';
import { seedOf } from '../../planning/swarm.ts';
import { Dice } from '../../world/chance.ts';
import { drawQuorums, type Quorums } from './call.ts';

export const DELETED_BUCKETS = ['deletions-a', 'deletions-ab'] as const;

export type DeletionOperation = { readonly atMs: number; readonly node: number; readonly bucket: string } & (
  | { readonly kind: 'delete' | 'list' | 'usage' }
  /** `recreate` deletes the bucket first. */
  | { readonly kind: 'create' | 'recreate'; readonly properties: BucketProperties }
  | { readonly kind: 'put' | 'add' | 'get'; readonly id: number; readonly key: string; readonly quorums: Quorums }
);

export function withDeletions(plan: Plan): Plan {
  const { seed, shape, healMs } = plan;
  const dice = new Dice(seedOf(seed, 'bucket-deletions'));
  const target = (bucket: string, atMs: number) => ({ bucket, atMs, node: dice.whole(0, shape.nodes - 1) });
  const change = (bucket: string, atMs: number, kind: 'create' | 'recreate' | 'delete'): DeletionOperation => {
    const conflict = dice.pick(['siblings', 'lww', 'refuse', 'refuse'] as const);
    return { ...target(bucket, atMs), ...(kind === 'delete' ? { kind } : { kind, properties: { conflict } }) };
  };
  const changes = DELETED_BUCKETS.flatMap((bucket) => [
    ...Array.from({ length: dice.whole(0, 3) }, () => change(bucket, dice.whole(0, 60), 'create')),
    ...Array.from({ length: dice.whole(1, 5) }, () =>
      change(bucket, healMs * dice.next(), dice.pick(['delete', 'recreate', 'recreate', 'create'])),
    ),
  ]);
  const racingShare = dice.pick([0.1, 0.5]);
  const requests = Array.from({ length: dice.whole(80, 200) }, (_, id): DeletionOperation => {
    const { bucket, atMs } = dice.pick(changes);
    const racingMs = Math.abs(atMs + dice.pick([-1, 1]) * dice.skewed(0, 600));
    const where = target(bucket, dice.chance(racingShare) ? racingMs : healMs * dice.next());
    if (dice.chance(0.1)) return { ...where, kind: dice.pick(['list', 'usage']) };
    const kind = dice.pick(['put', 'put', 'put', 'add', 'get', 'get'] as const);
    // Shared keys meet what nodes remember of the old bucket. In the others, no later put hides a fault.
    const shared = `k${dice.whole(0, 3)}`;
    const key = dice.pick({ put: [shared, `once${id}`], add: ['set'], get: [shared, shared, 'set'] }[kind]);
    return { ...where, kind, id, key, quorums: drawQuorums(dice) };
  });
  return { ...plan, deletionOperations: [...changes, ...requests].filter(({ atMs }) => atMs < healMs) };
}
