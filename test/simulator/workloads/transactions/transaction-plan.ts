import type { ClusterShape, Fault, Plan } from '../../planning/plan.ts';
import { seedOf } from '../../planning/swarm.ts';
import { Dice } from '../../world/chance.ts';

/** The keys of a group, in two buckets. No request leaves its group, so each has a history of its own. */
export const KEYS = [0, 1, 2, 3] as const;
/** Each write without an answer multiplies the orders to try. */
const CALLS_PER_GROUP = 18;
const CALLS_PER_BURST = 6;
const CUTS_MAX = 40;

type Strike = Extract<Fault, { kind: 'pause' | 'crash' | 'lag' }>;

export interface DrawnItem {
  readonly key: number;
  readonly op: 'put' | 'patch' | 'delete' | 'add' | 'check';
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
  /** It also puts a key of its own into each of the two buckets, by which a cut shows whether it has the transaction. */
  readonly hasWitnesses?: boolean;
  readonly interruption?: Interruption;
}

/**
 * Half a transaction could show only between the unlocks of its keys, which no time drawn beforehand would hit. So its
 * coordinator is struck once it has proposed the commit. A write then settles one lock, and reads of all keys follow.
 */
export interface Interruption {
  /** From the proposal to the fault. */
  readonly afterMs: number;
  readonly fault: Strike;
  /** Each begins when the one before it has ended. */
  readonly probes: readonly TransactionCall[];
}

/** The calls come in bursts, so that they meet each other's locks. Some coordinators are struck between their steps. */
export function withTransactions(plan: Plan, groupsMax = 10): Plan {
  const { seed, shape, healMs } = plan;
  const dice = new Dice(seedOf(seed, 'transactions'));
  const deletes = dice.chance(0.3);
  const gapMs = dice.pick([1, 4, 40]);
  let atMs = 0;
  const length = dice.whole(Math.ceil(0.4 * groupsMax), groupsMax) * CALLS_PER_GROUP;
  const calls = Array.from({ length }, (_, id): TransactionCall => {
    atMs = id % CALLS_PER_BURST === 0 ? dice.next() * healMs : atMs + gapMs * dice.next();
    const kind = dice.pick(KINDS);
    return {
      ...{ id, atMs, group: Math.floor(id / CALLS_PER_GROUP), kind, items: drawItems(dice, kind) },
      hasThirdBucket: deletes && dice.chance(0.3),
      hasWitnesses: dice.chance(0.4),
      timeoutMs: dice.chance(0.85) ? 2000 : dice.whole(1, 40),
      nodes: Array.from({ length: dice.pick([1, 1, 2, 3]) }, () => dice.whole(0, shape.nodes - 1)),
      retryMs: dice.pick([1, 60, 300, 2500]),
    };
  });
  let ids = calls.length;
  const transactions = calls.filter(({ kind }) => kind === 'transact');
  const deletions = Array.from({ length: deletes ? 2 : 0 }, (): TransactionCall => {
    const beside = dice.pick(transactions);
    return { ...beside, id: ids++, kind: dice.pick(['drop', 'renew', 'renew'] as const), items: [] };
  });
  const strikes = Array.from({ length: dice.whole(0, groupsMax / 2) }, () => {
    const call = dice.pick(transactions);
    return drawStrike(dice, shape, call, call.atMs + dice.skewed(2, 30));
  });
  const interrupted = calls.map((call) =>
    call.kind === 'transact' && writtenKeysOf(call).length > 1 && dice.chance(0.4)
      ? { ...call, interruption: drawInterruption(dice, shape, call, () => ids++) }
      : call,
  );
  return {
    ...plan,
    transactionCalls: [...interrupted, ...deletions],
    transactionCuts: dice.chance(0.15) ? 0 : CUTS_MAX,
    faults: [...plan.faults, ...strikes, ...drawUpgrades(dice, plan)],
  };
}

/** Each fault lasts for as long as it may: it strikes at some time within its call. */
export const interruptionsOf = ({ transactionCalls = [] }: Plan): readonly Fault[] =>
  transactionCalls.flatMap(({ interruption, timeoutMs }) =>
    interruption === undefined ? [] : { ...interruption.fault, forMs: timeoutMs + interruption.fault.forMs },
  );

export const writtenKeysOf = ({ items }: TransactionCall): readonly number[] =>
  items.flatMap(({ key, op }) => (op === 'check' ? [] : key));

function drawInterruption(dice: Dice, shape: ClusterShape, call: TransactionCall, newId: () => number): Interruption {
  const {
    atMs,
    group,
    items,
    nodes: [node = 0],
  } = call;
  const probe = (kind: TransactionCall['kind'], probed: readonly DrawnItem[]): TransactionCall => ({
    ...{ id: newId(), atMs, group, kind, items: probed, timeoutMs: 2000, retryMs: 0 },
    nodes: [(node + dice.whole(1, shape.nodes - 1)) % shape.nodes],
  });
  const write = probe('single', [{ key: dice.pick(writtenKeysOf(call)), op: 'add', by: 1 }]);
  return {
    afterMs: dice.skewed(0.02, 2),
    fault: drawStrike(dice, shape, call, atMs),
    probes: [write, probe('together', items)],
  };
}

/** Transactions are refused until all nodes of the previous release have been restarted. */
function drawUpgrades(dice: Dice, { shape: { nodes, upgraded = 0 }, healMs }: Plan): readonly Fault[] {
  return Array.from({ length: Math.min(nodes, upgraded) }, (_, node) => ({
    ...({ kind: 'crash', node, moment: 'now', power: false, silent: false } as const),
    atMs: 0.4 * healMs * dice.next(),
    forMs: dice.whole(1, 100),
  }));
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

const WRITES = ['add', 'add', 'add', 'put', 'put', 'patch', 'delete'] as const;

function drawItems(dice: Dice, kind: TransactionCall['kind']): readonly DrawnItem[] {
  const keys = KEYS.map((key) => ({ key, rank: dice.next() })).sort((a, b) => a.rank - b.rank);
  const count = kind === 'single' || kind === 'get' ? 1 : dice.pick([1, 2, 2, 2, 3, 4]);
  return keys.slice(0, count).map(({ key }) => {
    const op = dice.pick([...WRITES, kind === 'single' ? 'add' : 'check'] as const);
    return {
      ...{ key, op, by: dice.pick([-2, 1, 2, 3]) },
      ...(op === 'put' && dice.chance(0.25) && { ttlMs: dice.whole(1, 300) }),
      ...((op === 'check' || dice.chance(0.15)) && { when: dice.pick(['absent', 'present', 'written'] as const) }),
    };
  });
}

/** The call's coordinator is frozen or killed, cannot reach one node in time, or hears all others late. */
function drawStrike(dice: Dice, shape: ClusterShape, { nodes: [node = 0] }: TransactionCall, atMs: number): Strike {
  const at = { atMs, forMs: dice.pick([80, 400, 400, 1200]) };
  if (dice.chance(0.4)) return { ...at, kind: 'pause', node };
  const power = shape.durability === 'flush' && dice.chance(0.5);
  if (dice.chance(0.25)) return { ...at, kind: 'crash', node, moment: 'now', power, silent: dice.chance(0.5) };
  const others = Array.from({ length: shape.nodes - 1 }, (_, step) => (node + step + 1) % shape.nodes);
  const links = dice.chance(0.5) ? [[node, dice.pick(others)] as const] : others.map((one) => [one, node] as const);
  return { ...at, kind: 'lag', links, delayMs: dice.pick([30, 150, 400]) };
}
