import type { ClusterSettings } from '../../../../src/core/cluster/cluster-state.ts';
import type { Plan } from '../../planning/plan.ts';
import { seedOf } from '../../planning/swarm.ts';
import { Dice } from '../../world/chance.ts';

export type AdminChange =
  | { readonly kind: 'settings'; readonly settings: Partial<ClusterSettings> }
  | { readonly kind: 'add token'; readonly name: string; readonly id: string }
  | { readonly kind: 'remove token'; readonly name: string };

type AdminRequest = AdminChange | { readonly kind: 'inspect' } | { readonly kind: 'drain'; readonly forMs: number };

export type AdminOperation = AdminRequest & { readonly atMs: number; readonly node: number };

export function withAdministration(plan: Plan): Plan {
  const { seed, shape, healMs } = plan;
  const dice = new Dice(seedOf(seed, 'cluster-settings'));
  const sloppyDice = new Dice(seedOf(seed, 'cluster-settings') + 1);
  let atMs = 0;
  const adminOperations = Array.from({ length: dice.whole(10, 30) }, (_, id) => {
    atMs = id > 0 && dice.chance(0.5) ? atMs + dice.skewed(0, 50) : 0.9 * healMs * dice.next();
    return { ...withSloppy(sloppyDice, drawRequest(dice, plan, id)), atMs, node: dice.whole(0, shape.nodes - 1) };
  });
  return { ...plan, shape: { ...shape, announces: dice.chance(0.5) }, adminOperations };
}

function withSloppy(dice: Dice, request: AdminRequest): AdminRequest {
  if (request.kind !== 'settings' || dice.chance(0.4)) return request;
  return { ...request, settings: { ...request.settings, sloppy: dice.chance(0.4) } };
}

/** Settings never get weaker than the plan's, on which the other workloads and the fault injector rely. */
function drawRequest(dice: Dice, { shape }: Plan, id: number): AdminRequest {
  if (dice.chance(0.05)) return { kind: 'drain', forMs: dice.skewed(50, 4000) };
  const name = dice.pick(['ann', 'bob']);
  const level = () => dice.pick(['quorum', 'quorum', 'all'] as const);
  const settings = {
    ...(dice.chance(0.6) && { r: level() }),
    ...(dice.chance(0.6) && { w: level() }),
    ...(dice.chance(0.6) && { durability: dice.pick(['flush', shape.durability] as const) }),
  };
  return dice.pick<AdminRequest>([
    { kind: 'settings', settings },
    { kind: 'add token', name, id: `t${id}` },
    { kind: 'remove token', name },
    { kind: 'inspect' },
    { kind: 'inspect' },
  ]);
}
