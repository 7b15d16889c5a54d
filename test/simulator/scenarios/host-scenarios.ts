import type { Fault, Plan } from '../planning/plan.ts';
import { plan, requests } from './schedules.ts';

const HOSTS = 3;
const NODES = 6;

/** One host after another loses its disks and comes back. */
const losses = Array.from({ length: HOSTS }, (_, host): Fault => {
  return { kind: 'host', atMs: 1500 + 4000 * host, host, power: true, isEmptied: true, forMs: 500 };
});

const onHosts = plan(
  61,
  14_000,
  requests(0, 14_000, 40, (i) => ({ kind: i % 3 === 2 ? 'get' : 'put', node: (5 * i) % NODES })),
  losses,
);

export const HOST_SCENARIOS: readonly (readonly [name: string, plan: Plan])[] = [
  [
    'each of three machines with two nodes is lost with its disks, one after another',
    {
      ...onHosts,
      shape: {
        ...onHosts.shape,
        ...{ nodes: NODES, hosts: HOSTS, partitions: 8 },
        clocks: Array.from({ length: NODES }, () => ({ rate: 1, offsetMs: 0 })),
      },
    },
  ],
];
