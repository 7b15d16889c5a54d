import type { Fault, Operation, Plan } from '../planning/plan.ts';
import { CALM } from '../world/simulated-network.ts';
import { CHURN_SCENARIOS } from './churn-scenarios.ts';
import { DATA_TYPE_SCENARIOS } from './data-type-scenarios.ts';
import { EXCHANGE_SCENARIOS } from './exchange-scenarios.ts';
import { HINT_SCENARIOS } from './hint-scenarios.ts';
import { HOST_SCENARIOS } from './host-scenarios.ts';
import { LISTING_SCENARIOS } from './listing-scenarios.ts';
import { RACE_SCENARIOS } from './race-scenarios.ts';
import { OWNERSHIP_SCENARIOS, REPAIR_SCENARIOS } from './repair-scenarios.ts';
import { RETRY_SCENARIOS } from './retry-scenarios.ts';
import {
  type Ask,
  crash,
  disk,
  loneWrite,
  onFive,
  outage,
  plan,
  powerCut,
  read,
  requests,
  rounds,
  tenTimes,
} from './schedules.ts';

const writes = (i: number): Ask => ({ kind: i % 5 === 4 ? 'get' : 'put' });

/** Schedules made by hand, for what chance meets too rarely. */
const SCENARIOS: ReadonlyMap<string, Plan> = new Map([
  [
    'clients pass on the contexts of their writes, while messages are lost',
    onFive(
      plan(
        3,
        14_000,
        [
          // Key 0 has one writer, and key 1 has two, who never read each other's values.
          ...requests(0, 30, 10, (i) => ({ kind: 'get', client: i, key: Math.min(i, 1) })),
          ...requests(200, 12_000, 40, (i) => ({
            ...{ kind: i % 13 === 12 ? 'delete' : 'put', client: i % 3, key: Math.min(i % 3, 1), node: i % 5 },
          })),
          // A burst leaves gaps in the clocks, which reads of one owner meet.
          ...requests(6000, 6400, 2, (i) => ({ kind: 'put', client: 3, key: 2 + i, level: 1 })),
          ...requests(6200, 7000, 20, (i) => ({
            kind: i % 2 ? 'delete' : 'get',
            client: 4,
            key: 2 + (i >> 1),
            level: 1,
          })),
        ],
        [{ kind: 'weather', atMs: 6000, forMs: 2000, weather: { ...CALM, loss: 0.25 } }, crash(9000, 0, 1000)],
      ),
    ),
  ],
  [
    'a write reaches one owner, is read there twice at once, and cannot be read there after the power failed',
    plan(
      1,
      38_000,
      rounds(6, 6000, (atMs, key) => [
        read(atMs - 40, key, 0),
        loneWrite(atMs, key),
        read(atMs + 30, key, 0),
        read(atMs + 30.1, key, 0),
        read(atMs + 4500, key, 1),
      ]),
      // The second read brings the value to an owner that is still flushing what the first one has brought.
      rounds(6, 6000, (atMs) => [
        silent(atMs - 1, 25),
        outage('read', 300)(atMs + 28),
        {
          kind: 'cut',
          atMs: atMs + 40,
          forMs: 5000,
          flapMs: 0,
          links: [1, 2].flatMap((one) => [
            [0, one],
            [one, 0],
          ]),
        },
      ]),
    ),
  ],
  [
    'values are read while their flush is under way, and the power fails',
    onFive(
      plan(
        5,
        27_000,
        [
          ...requests(0, 27_000, 60, (i) => ({ kind: 'put', key: i, node: i % 5 })),
          ...[4, 7, 10].flatMap((afterMs) =>
            requests(afterMs, 27_000, 60, (i) => ({ kind: 'get', key: i, node: (i + afterMs) % 5 })),
          ),
        ],
        tenTimes(2500, outage('read', 300)),
      ),
    ),
  ],
  [
    'a write reaches one owner, is read there, and then cannot be read there any more',
    plan(
      6,
      12_000,
      rounds(20, 500, (atMs, key) => [
        read(atMs - 40, key, 0),
        loneWrite(atMs, key),
        read(atMs + 30, key, 0),
        read(atMs + 34, key, 1),
      ]),
      rounds(20, 500, (atMs) => [silent(atMs - 1, 25), silent(atMs + 31.05, 150)]),
    ),
  ],
  [
    'what only one of two others has is deleted at one owner, is read there with the one that never had it, and then without it',
    plan(
      21,
      12_000,
      rounds(20, 500, (atMs, key) => [
        read(atMs - 80, key, 0),
        { ...read(atMs - 40, key, 0), kind: 'put' },
        { ...loneWrite(atMs, key), kind: 'delete' },
        read(atMs + 30, key, 0),
        read(atMs + 40, key, lacking(key)),
      ]),
      rounds(20, 500, (atMs, key) => [
        { kind: 'cut', atMs: atMs - 41, forMs: 30, flapMs: 0, links: [[0, lacking(key)]] },
        silent(atMs - 1, 25),
        silent(atMs + 36, 150),
      ]),
    ),
  ],
  [
    'a process ends again and again, soon after its start, while its peers answer late',
    plan(
      2,
      14_000,
      requests(0, 14_000, 8, (i) => ({ kind: i % 3 === 0 ? 'get' : 'put', node: 0 })),
      [...[1, 2].map((node) => disk(node, 300)), ...Array.from({ length: 24 }, (_, i) => crash(1000 + i * 500, 0))],
    ),
  ],
  [
    'an older copy of a folder is asked before anybody can tell it so',
    plan(
      3,
      9000,
      [
        ...requests(0, 4900, 10, () => ({ kind: 'put', level: 'all', node: 1 })),
        ...requests(4900, 9000, 3, () => ({ kind: 'get', level: 'one', node: 0 })),
      ],
      [
        { kind: 'restore', atMs: 1000, node: 0, liveMs: 4003.7 },
        {
          kind: 'cut',
          atMs: 5003,
          forMs: 2500,
          flapMs: 0,
          links: [1, 2].flatMap((other) => [
            [0, other],
            [other, 0],
          ]),
        },
      ],
    ),
  ],
  [
    'disks are slow, log segments are used up, and the power fails',
    plan(1, 26_000, requests(0, 26_000, 8, writes), [
      // A checkpoint comes ten seconds after the start, and takes so long that segments fill up meanwhile. The power
      // fails during the first one, and after the second.
      ...[0, 1, 2].map((node) => disk(node, 500)),
      ...[10_600, 23_500].flatMap((atMs) => [0, 1, 2].map((node) => powerCut(atMs, node))),
    ]),
  ],
  [
    'metadata changes while a node is cut off, which is then asked for it',
    plan(
      15,
      25_000,
      rounds(3, 8000, (atMs) => [
        ...[1800, 3400].map((afterMs) => ({
          ...read(atMs + afterMs, 0, 1),
          kind: 'configure' as const,
          timeoutMs: 1500,
        })),
        ...[4950, 5200].map((afterMs) => ({ ...read(atMs + afterMs, 0, 0), kind: 'inspect' as const, timeoutMs: 300 })),
      ]),
      rounds(3, 8000, (atMs) => [
        {
          kind: 'cut',
          atMs,
          forMs: 6000,
          flapMs: 0,
          links: [1, 2].flatMap((other) => [[0, other] as const, [other, 0] as const]),
        },
      ]),
    ),
  ],
  [
    'batches are written and read while owners crash, disks fail, and messages are lost',
    plan(
      2,
      12_000,
      requests(0, 12_000, 20, (i) =>
        i % 5 === 4
          ? { kind: 'get' }
          : { kind: 'put', ...batchOf(i - (i % 5)), context: i % 2 === 0 ? 'none' : 'seen' },
      ),
      [...tenTimes(1000, (atMs) => crash(atMs, Math.floor(atMs / 1000) % 3, 200)), { ...disk(1, 5), readErrors: 0.2 }],
    ),
  ],
  [
    'batches are written at one owner while the others have slow disks, and the power fails',
    plan(
      2,
      5000,
      requests(0, 5000, 20, (i) => ({ kind: 'put', ...batchOf(i - (i % 5)), node: 0, key: i, context: 'none' })),
      [disk(1, 300), disk(2, 300), powerCut(4050, 1), powerCut(4050, 2)],
    ),
  ],
  ...HINT_SCENARIOS,
  ...HOST_SCENARIOS,
  ...LISTING_SCENARIOS,
  ...EXCHANGE_SCENARIOS,
  ...REPAIR_SCENARIOS,
  ...OWNERSHIP_SCENARIOS,
  ...DATA_TYPE_SCENARIOS,
  ...RACE_SCENARIOS,
  ...RETRY_SCENARIOS,
  ...CHURN_SCENARIOS,
]);

/** Four writes that go together, through one node after another. */
function batchOf(first: number): Pick<Operation, 'atMs' | 'batch' | 'client' | 'node'> {
  return { atMs: first * 20, batch: first, client: 0, node: (first / 5) % 3 };
}

/** Which of the other nodes misses the write of the key, each in its turn. */
function lacking(key: number): number {
  return 1 + (key % 2);
}

/** Nothing that the first node sends arrives. */
function silent(atMs: number, forMs: number): Fault {
  return { kind: 'cut', atMs, forMs, flapMs: 0, links: [1, 2].map((other) => [0, other]) };
}

export function scenarioNamed(name: string): Plan {
  const found = SCENARIOS.get(name);
  if (found === undefined) throw new Error(`no scenario "${name}"`);
  return found;
}

export function scenarioNames(): readonly string[] {
  return [...SCENARIOS.keys()];
}
