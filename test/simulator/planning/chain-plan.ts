import { Dice } from '../world/chance.ts';
import type { Fault, Operation, Plan } from './plan.ts';
import { seedOf } from './swarm.ts';

/** Apart from the numbers of other requests and clients. */
const FIRST_ID = 400_000;
const CLIENTS = [900, 901];
const EVERY_MS = 25;
const LOST_MS = 2200;

/**
 * Two clients write a key of their own with `w=1`, each with the context of its last write. Their node is cut off
 * meanwhile, and then lost until the faults end. They delete their values through another node, and read the key.
 */
export function withChains(plan: Plan): Plan {
  const { seed, shape, healMs } = plan;
  const dice = new Dice(seedOf(seed, 'chains'));
  const node = dice.whole(0, shape.nodes - 1);
  const others = Array.from({ length: shape.nodes }, (_, i) => i).filter((other) => other !== node);
  const byBoth = (kind: Operation['kind'], atMs: number, at: number): Omit<Operation, 'id'>[] =>
    CLIENTS.map((client, i) => ({
      ...{ kind, client, node: at, key: shape.keys, atMs: atMs + (i * EVERY_MS) / 2, timeoutMs: 2000 },
      ...{ level: kind === 'put' ? 1 : 'quorum', owners: 0, context: 'seen' },
    }));
  const chains = [
    ...byBoth('get', 0, node),
    ...Array.from({ length: dice.whole(50, 75) }, (_, i) => byBoth('put', 200 + i * EVERY_MS, node)).flat(),
    ...byBoth('delete', LOST_MS + 1000, dice.pick(others)),
    ...byBoth('get', LOST_MS + 1500, dice.pick(others)),
  ].map((operation, i) => ({ ...operation, id: FIRST_ID + i }));
  const cutMs = dice.whole(300, 1000);
  const links = others.flatMap((other) => [[node, other] as const, [other, node] as const]);
  // Without flushes, a power cut may lose acknowledged writes.
  const power = shape.durability === 'flush';
  const faults: Fault[] = [
    { kind: 'cut', atMs: cutMs, forMs: healMs - cutMs, links, flapMs: 0 },
    { kind: 'crash', atMs: LOST_MS, forMs: healMs - LOST_MS, node, moment: 'now', power, silent: true },
  ];
  return {
    ...plan,
    shape: { ...shape, keys: shape.keys + 1 },
    operations: [...plan.operations, ...chains],
    faults: [...plan.faults, ...faults],
  };
}
