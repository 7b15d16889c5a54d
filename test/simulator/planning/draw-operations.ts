import { Dice, roll } from '../world/chance.ts';
import type { ClusterShape, Operation, Plan } from './plan.ts';
import { drawAsks, drawManners, drawMoment } from './request-parameters.ts';
import { type Features, seedOf } from './swarm.ts';

/** Listings are numbered apart from requests, whose numbers are also the values that they write. */
const FIRST_LISTING = 500_000;

/** Requests for the default bucket, and for the settings of another one. */
export function drawOperations({ seed, shape, healMs }: Plan, features: Features): readonly Operation[] {
  const requests = drawRequests(seed, shape, healMs, features);
  return [
    ...(features.has('batches') ? inBatches(seedOf(seed, 'batches'), requests) : requests),
    ...(features.has('listings') || shape.hasPartitionKeys ? drawListings(seed, shape, healMs) : []),
  ];
}

function drawRequests(seed: number, { nodes, n, keys }: ClusterShape, healMs: number, features: Features): Operation[] {
  const dice = new Dice(seedOf(seed, 'keys'));
  const manners = drawManners(dice);
  const clients = dice.whole(1, 8);
  const count = features.has('keys') ? dice.whole(350, 850) : dice.whole(35, 85);
  const reads = 0.2 + 0.5 * dice.next();
  const deletes = 0.3 * dice.next();
  const metadata = features.has('metadata') ? 18 / count : 0;
  const drawn: Omit<Operation, 'id'>[] = [];
  for (let i = 0; i < count; i++) {
    const kind = dice.chance(metadata) ? dice.pick(['configure', 'inspect'] as const) : dataKind(dice, reads, deletes);
    const [isRead, isDelete] = [kind === 'get', kind === 'delete'];
    drawn.push({
      ...drawMoment(dice, manners, drawn, healMs, () => Math.floor(keys * dice.next() ** 1.5)),
      ...{ client: dice.whole(0, clients - 1), node: dice.whole(0, nodes - 1), kind },
      ...{ level: 'quorum', owners: 0, context: 'none' },
      ...drawAsks({ bucket: 'siblings', isRead, isDelete, n, nodes, dice, manners }),
    });
  }
  return drawn.sort((a, b) => a.atMs - b.atMs).map((operation, id) => ({ id, ...operation }));
}

/** Each write of a batch goes with the first one, from its client to its node. Most share its parameters too, and so a lane. */
function inBatches(seed: number, operations: readonly Operation[]): readonly Operation[] {
  let first: Operation | undefined;
  return operations.map((operation) => {
    const { id, kind } = operation;
    if (kind !== 'put' && kind !== 'delete') return operation;
    if (first === undefined || roll(seed, id) < 0.2) first = operation;
    const { atMs, client, node, level, owners, timeoutMs, sloppy } = first;
    const shared = roll(seed, first.id, 1) < 0.8 && { level, owners, timeoutMs, sloppy };
    return { ...operation, ...shared, atMs, client, node, batch: first.id };
  });
}

function drawListings(seed: number, { nodes, hasPartitionKeys }: ClusterShape, healMs: number): Operation[] {
  return Array.from({ length: (hasPartitionKeys ? 30 : 1) + Math.floor(20 * roll(seed, 61)) }, (_, i) => ({
    ...{ id: FIRST_LISTING + i, atMs: roll(seed, 62, i) * healMs, client: 0, key: 0, kind: 'list' },
    ...{ node: Math.floor(nodes * roll(seed, 63, i)), level: 'one', owners: 0, context: 'none' },
    timeoutMs: roll(seed, 72, i) < 0.1 ? 20 : 2000,
  }));
}

function dataKind(dice: Dice, reads: number, deletes: number): 'get' | 'put' | 'delete' {
  if (dice.chance(reads)) return 'get';
  return dice.chance(deletes) ? 'delete' : 'put';
}
