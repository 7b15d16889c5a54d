import type { Fault, Plan } from '../planning/plan.ts';
import { CALM } from '../world/simulated-network.ts';
import { type Ask, crash, onFive, outage, plan, powerCut, read, requests, rounds, tenTimes } from './schedules.ts';

export type Scenarios = readonly (readonly [name: string, plan: Plan])[];

/** Of five nodes and one partition, which the ring gives to these three: both ways between them and the others. */
const OWNERS_AND_OTHERS = bothWays([0, 1, 4], [2, 3]);

/**
 * Ten times those who own nothing are cut off, write, and are let in again. In between nobody writes: what is lost
 * stays lost.
 */
export function whileCutOff(keys: number): Plan {
  const ask = (i: number): Ask => ({
    ...{ kind: isCutOff(i * 40) && i % 4 < 3 ? 'put' : 'get', key: i % keys, node: 2 + (i % 2) },
    ...{ timeoutMs: 500, level: i % 3 === 0 ? 2 : 1, context: 'none' },
  });
  return plan(6, 72_000, requests(0, 72_000, 40, ask), [rainy(71_000), ...tenTimes(7000, cutOff)]);
}

const isCutOff = (atMs: number): boolean => atMs > 2000 && (atMs - 1000) % 7000 < 2500;

function cutOff(atMs: number): Fault {
  return { kind: 'cut', atMs, links: OWNERS_AND_OTHERS, forMs: 2500, flapMs: 0 };
}

function rainy(forMs: number): Fault {
  return { kind: 'weather', atMs: 100, forMs, weather: { ...CALM, loss: 0.25 } };
}

function withHintBytes(hintBytes: number, { shape, ...rest }: Plan): Plan {
  return { ...rest, shape: { ...shape, hintBytes } };
}

/** Nobody reads and owners exchange nothing: what an owner missed it gets by a hint, or never. */
function byHintsAlone({ shape, ...rest }: Plan): Plan {
  return { ...rest, shape: { ...shape, antiEntropy: false } };
}

/** Few keys, written without a pause by those who own nothing. */
function writtenOnAndOn(): Plan {
  const ask = (i: number): Ask => ({
    ...{ kind: 'put', key: i % 2, node: 2 + (i % 2), timeoutMs: 500, level: 1, context: 'none' },
  });
  const weather = { ...CALM, loss: 0.25, latencyMs: 20, jitterMs: 100 };
  const faults = [{ kind: 'weather', atMs: 100, forMs: 71_000, weather } as const, ...tenTimes(7000, cutOff)];
  return plan(7, 72_000, requests(0, 72_000, 40, ask), faults);
}

/** Writes with a context read nothing, so they follow each other closely: hints change while they are on their way. */
function overwrittenAtOwner(): Plan {
  const ask = (): Ask => ({ kind: 'put', key: 0, node: 0, client: 0, timeoutMs: 500, level: 1 });
  const weather = { ...CALM, loss: 0.25, latencyMs: 100 };
  return plan(8, 16_000, requests(0, 15_000, 40, ask), [{ kind: 'weather', atMs: 100, forMs: 15_000, weather }]);
}

/**
 * The first owner, cut off from the other two, writes with those that stand in for them, and the power fails when a
 * write was answered.
 */
function withStandInsOnly(): Plan {
  const ask = (i: number): Ask => ({ kind: 'put', key: i, node: 0, timeoutMs: 1000, level: 2, context: 'none' });
  return plan(10, 42_000, requests(0, 42_000, 60, ask), [
    { kind: 'cut', atMs: 500, links: bothWays([0], [1, 4]), forMs: 41_000, flapMs: 0 },
    ...tenTimes(4000, outage('written', 300)),
  ]);
}

/** The only owner is cut off. A key is read while its fallback flushes it, and then the power fails. */
function readAmongStandIns(): Plan {
  const operations = rounds(12, 6000, (atMs, key) => {
    const ask = { level: 1, timeoutMs: 1000, context: 'none' } as const;
    const put = { ...read(atMs + 4001, key, 1 + (key % 2)), ...ask, kind: 'put' } as const;
    return [put, { ...read(atMs + 4010, key, key % 4 < 2 ? 1 : 2), ...ask }];
  });
  const cut: Fault = { kind: 'cut', atMs: 500, links: bothWays([0], [1, 2]), forMs: 73_000, flapMs: 0 };
  const outages = rounds(12, 6000, (atMs) => [outage('read', 300)(atMs + 4000)]);
  const { shape, ...rest } = plan(13, 73_000, operations, [cut, ...outages]);
  return { ...rest, shape: { ...shape, n: 1, owners: [0] } };
}

/** One owner is down for long, and three keys are written in turns. The others lose their power now and then. */
function inTurnsDuringOutage(): Plan {
  const ask = (i: number): Ask => ({ kind: i % 7 === 6 ? 'delete' : 'put', key: i % 3, node: i % 4, level: 3 });
  const powerCuts = [0, 2, 1, 3].map((node, i) => powerCut(8000 + i * 7000, node));
  return plan(14, 40_000, requests(0, 38_000, 25, ask), [crash(500, 4, 36_000), ...powerCuts]);
}

/**
 * A fallback has a hint with many siblings when the actor that wrote them is retired. The hint gets one more write, and
 * reaches its owner before anti-entropy does.
 */
function extendedAfterRetirement(): Plan {
  const addSibling = (node: number) => (): Ask => ({ kind: 'put', key: 0, node, client: 0, context: 'first' });
  const cutFrom = (others: readonly number[], atMs: number, endMs: number): Fault => {
    return { kind: 'cut', atMs, links: bothWays([4], others), forMs: endMs - atMs, flapMs: 0 };
  };
  const operations = [
    read(500, 0, 0),
    ...requests(1000, 2000, 50, addSibling(0)),
    ...requests(4000, 4050, 50, addSibling(1)),
    ...requests(19_000, 19_050, 50, addSibling(1)),
  ];
  const { shape, ...rest } = plan(15, 26_000, operations, [
    crash(2100, 4, 3000),
    crash(2200, 0),
    // The owner's incarnation, and so the retirement, waits some seconds for the peer that it cannot reach.
    cutFrom([2], 2100, 17_000),
    cutFrom([0, 1, 2], 17_001, 20_000),
    cutFrom([0, 1], 20_001, 25_000),
  ]);
  return { ...rest, shape: { ...shape, retirementMs: 100 } };
}

function bothWays(here: readonly number[], there: readonly number[]): (readonly [number, number])[] {
  return here.flatMap((a) => there.flatMap((b) => [[a, b] as const, [b, a] as const]));
}

/** Sloppy quorums. */
export const HINT_SCENARIOS: Scenarios = [
  ['those who own nothing are cut off from the owners again and again, and write', onFive(whileCutOff(4))],
  ['those who own nothing are cut off with little room for hints', onFive(withHintBytes(3000, whileCutOff(40)))],
  ['what owners missed reaches them by hints alone', byHintsAlone(onFive(writtenOnAndOn()))],
  ['keys are written in turns while an owner is down', onFive(inTurnsDuringOutage())],
  ['a hint is extended after the actor of its values was retired', onFive(extendedAfterRetirement())],
  ['an owner keeps hints for a key that it writes on and on', byHintsAlone(onFive(overwrittenAtOwner()))],
  [
    'an owner writes with those who stand in for all others, and the power fails when a write was answered',
    onFive(withStandInsOnly()),
  ],
  [
    'those who own nothing write and read among themselves, and the power fails when a value was read',
    readAmongStandIns(),
  ],
];
