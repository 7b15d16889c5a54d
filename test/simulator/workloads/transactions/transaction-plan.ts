import type { Fault, Plan } from '../../planning/plan.ts';
import { seedOf } from '../../planning/swarm.ts';
import { Dice } from '../../world/chance.ts';

/** The keys of a group, in two buckets. No request leaves its group, so each has a history of its own. */
export const KEYS = [0, 1, 2, 3] as const;
/** Each write without an answer multiplies the orders to try. */
const CALLS_PER_GROUP = 18;
const CALLS_PER_BURST = 6;
const PROBES_MS = [5, 70, 140, 280];

export interface DrawnItem {
  readonly key: number;
  readonly op: 'put' | 'delete' | 'add' | 'check';
  readonly by: number;
  readonly ttlMs?: number;
  /** `written`: the `ETag` of the key's last acknowledged write. */
  readonly when?: 'absent' | 'present' | 'written';
}

export interface TransactionCall {
  readonly id: number;
  readonly atMs: number;
  readonly group: number;
  /** `single`: its first item as a request of its own. `drop` deletes the third bucket, and `renew` creates it again. */
  readonly kind: 'transact' | 'single' | 'together' | 'get' | 'list' | 'drop' | 'renew';
  readonly items: readonly DrawnItem[];
  /** It also puts a key into the third bucket. */
  readonly hasThirdBucket?: boolean;
  readonly timeoutMs: number;
  /** Those after the first get retries, each this long after the attempt before it has begun, or as soon as that ends. */
  readonly nodes: readonly number[];
  readonly retryMs: number;
}

/** The calls come in bursts, so that they meet each other's locks. Some coordinators are struck between their steps. */
export function withTransactions(plan: Plan): Plan {
  const { seed, shape, healMs } = plan;
  const dice = new Dice(seedOf(seed, 'transactions'));
  const deletes = dice.chance(0.3);
  const gapMs = dice.pick([1, 4, 40]);
  let atMs = 0;
  const calls = Array.from({ length: dice.whole(4, 10) * CALLS_PER_GROUP }, (_, id): TransactionCall => {
    atMs = id % CALLS_PER_BURST === 0 ? dice.next() * healMs : atMs + gapMs * dice.next();
    const kind = dice.pick(KINDS);
    return {
      ...{ id, atMs, group: Math.floor(id / CALLS_PER_GROUP), kind, items: drawItems(dice, kind) },
      hasThirdBucket: deletes && dice.chance(0.5),
      timeoutMs: dice.chance(0.85) ? 2000 : dice.whole(1, 40),
      nodes: Array.from({ length: dice.pick([1, 1, 2, 3]) }, () => dice.whole(0, shape.nodes - 1)),
      retryMs: dice.pick([1, 60, 300, 2500]),
    };
  });
  const transactions = calls.filter(({ kind }) => kind === 'transact');
  const deletions = Array.from({ length: deletes ? 2 : 0 }, (_, at): TransactionCall => {
    const beside = dice.pick(transactions);
    return { ...beside, id: calls.length + at, kind: dice.pick(['drop', 'renew', 'renew'] as const), items: [] };
  });
  const ofSeveralKeys = transactions.filter(({ items }) => items.length > 1);
  const struck = Array.from({ length: dice.whole(2, 10) }, () => dice.pick(ofSeveralKeys));
  const strikes = struck.map((call) => drawStrike(dice, call, shape.nodes));
  const probes = struck
    .flatMap((call) => drawProbes(dice, call, shape.nodes))
    .map((probe, at) => ({ ...probe, id: calls.length + deletions.length + at }));
  return { ...plan, transactionCalls: [...calls, ...deletions, ...probes], faults: [...plan.faults, ...strikes] };
}

/**
 * Half a transaction could show only between the unlocks of its keys, which other calls hardly meet. So a write settles
 * one lock of a struck coordinator, and reads of all its keys follow.
 */
function drawProbes(dice: Dice, call: TransactionCall, nodes: number): readonly TransactionCall[] {
  const elsewhere = (afterMs: number) => ({
    ...call,
    atMs: call.atMs + afterMs,
    nodes: [((call.nodes[0] ?? 0) + dice.whole(1, nodes - 1)) % nodes],
  });
  const items = [{ key: dice.pick(call.items).key, op: 'add', by: 1 }] as const;
  const reads = PROBES_MS.map((ms) => ({ ...elsewhere(ms * (1 + dice.next())), kind: 'together' }) as const);
  return [{ ...elsewhere(dice.whole(10, 30)), kind: 'single', items }, ...reads];
}

const KINDS = [
  'transact',
  'transact',
  'transact',
  'transact',
  'transact',
  'single',
  'together',
  'together',
  'get',
  'list',
] as const;

function drawItems(dice: Dice, kind: TransactionCall['kind']): readonly DrawnItem[] {
  const keys = KEYS.map((key) => ({ key, rank: dice.next() })).sort((a, b) => a.rank - b.rank);
  const count = kind === 'single' || kind === 'get' ? 1 : dice.pick([1, 2, 2, 2, 3, 4]);
  return keys.slice(0, count).map(({ key }) => {
    const op = dice.pick(['add', 'add', 'add', 'put', 'put', 'delete', kind === 'single' ? 'add' : 'check'] as const);
    return {
      ...{ key, op, by: dice.pick([-2, 1, 2, 3]) },
      ...(op === 'put' && dice.chance(0.25) && { ttlMs: dice.whole(1, 300) }),
      ...((op === 'check' || dice.chance(0.15)) && { when: dice.pick(['absent', 'present', 'written'] as const) }),
    };
  });
}

function drawStrike(dice: Dice, { atMs: beganMs, nodes: [node = 0] }: TransactionCall, nodes: number): Fault {
  const at = { atMs: beganMs + dice.skewed(2, 30), forMs: dice.pick([80, 400, 1200]) };
  if (dice.chance(0.5)) return { ...at, kind: 'pause', node };
  if (dice.chance(0.5))
    return { ...at, kind: 'crash', node, moment: 'now', power: dice.chance(0.5), silent: dice.chance(0.5) };
  const other = (node + dice.whole(1, nodes - 1)) % nodes;
  return { ...at, kind: 'lag', links: [[node, other]], delayMs: dice.pick([30, 150, 400]) };
}
