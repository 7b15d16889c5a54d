import type { Fault, Plan } from '../planning/plan.ts';
import { type Scenarios, whileCutOff } from './hint-scenarios.ts';
import { type Ask, crash, disk, loneWrite, onFive, plan, read, requests, rounds, tenTimes } from './schedules.ts';

/**
 * Nobody asks for anything meanwhile: who reads at quorum from an owner that has lost a value makes the others lose it.
 */
function damaged(isAltered: boolean): Plan {
  // The first key is damaged, so it must end with a value.
  const ask = (i: number): Ask => ({ kind: i % 5 === 3 ? 'delete' : 'put', level: 'all' });
  return plan(7, 16_000, requests(0, 3000, 20, ask), [{ kind: 'damage', atMs: 6000, node: 1, isAltered }]);
}

/**
 * One of those who are cut off ends meanwhile: when it is let in again its actor has ended, and its hints are on their
 * way.
 */
function endingWhileCutOff(): Plan {
  const whole = onFive(whileCutOff(4));
  const ends = tenTimes(7000, (atMs) => ({ ...crash(atMs + 1800, 2), forMs: 50 }));
  const faults = [...whole.faults.filter(({ kind }) => kind === 'cut'), ...ends].sort((a, b) => a.atMs - b.atMs);
  return withRetirements({ ...whole, faults });
}

function withRetirements({ shape, ...rest }: Plan): Plan {
  return { ...rest, shape: { ...shape, retirementMs: 100 } };
}

/**
 * All have written and have started again since, and their earlier actors are retired, when one of them loses its
 * folder: as it comes back it hears of the retirement first, and of the writes that it is about later. Each in its
 * turn, since only some have coordinated.
 */
function retiredBeforeCaughtUp(): Plan {
  const nodes = [0, 1, 2];
  const writes = requests(0, 3000, 20, (i) => ({ kind: 'put', key: i, level: 'all', context: 'none' }));
  const ends = nodes.map((node) => crash(4000 + 500 * node, node));
  const losses = nodes.map((node): Fault => ({ kind: 'wipe', atMs: 12_000 + 6000 * node, node }));
  return withRetirements(plan(22, 32_000, writes, [...ends, ...losses]));
}

/**
 * The first node overwrites what all have acknowledged, cut off and known to nobody; then its folder is lost. Once the
 * actor that wrote there is retired, and the others remember no more which writes came since, the folder as it was when
 * it was lost is put back. The others' disks are slow then, and its grant takes its time.
 */
function putBackAfterRetirement(): Plan {
  const keys = Array.from({ length: 10 }, (_, key) => key);
  const writes = (fromMs: number): Ask[] => keys.map((key) => ({ kind: 'put', atMs: fromMs + 50 * key, key, node: 1 }));
  const before = writes(1000).map((ask) => ({ ...ask, level: 'all' as const, context: 'none' as const }));
  const later = writes(8000).map((ask) => ({
    ...ask,
    key: keys.length,
    level: 'all' as const,
    context: 'none' as const,
  }));
  const asks = [...before, ...later];
  const operations = [
    ...requests(0, asks.length, 1, (i) => asks[i] ?? { kind: 'get' }),
    ...keys.flatMap((key) => [read(1700 + 20 * key, key, 0), loneWrite(2010 + 20 * key, key)]),
    ...requests(15_500, 18_500, 30, (i) => ({ kind: 'get', key: i % keys.length })),
  ];
  const faults: readonly Fault[] = [
    apart(2000, 500, 0, [1, 2]),
    { kind: 'restore', atMs: 2300, node: 0, liveMs: 12_700 },
    { kind: 'wipe', atMs: 2450, node: 0 },
    ...[1, 2].map((node) => ({ ...disk(node, 300), atMs: 14_900, forMs: 3000 })),
  ];
  return withRetirements(plan(26, 24_000, operations, faults));
}

/**
 * Some objects of the first owner are damaged that the third one has never seen, and the first looks through its disk
 * while the second, which has them, cannot be asked, or cannot tell yet: what the third holds is not all that there is.
 */
function damagedAmongFew(meanwhile: readonly Fault[], forMs = 20_000, idleMs = 0): Plan {
  const writes = requests(1100, 1500, 20, (i) => ({ kind: 'put', key: i, node: 0, sloppy: false, context: 'none' }));
  const rots = Array.from(
    { length: 10 },
    (_, i): Fault => ({ kind: 'rot', atMs: idleMs + 2200 + i, node: 0, place: i / 10 }),
  );
  const faults = [apart(1000, idleMs + 1399, 2, [0, 1]), ...rots, crash(idleMs + 2300, 0), ...meanwhile];
  const { shape, ...rest } = plan(23, forMs, writes, faults);
  return { ...rest, shape: { ...shape, hintBytes: 1 } };
}

/**
 * Two of the owners (the fifth, the first and the second node) are away while the fifth writes with those who stand in
 * for them. Then its objects are damaged, and the two are back; but those who stood in for them do not reach them yet.
 */
function damagedBesideHints(): Plan {
  const writes = requests(2400, 2800, 20, (i) => ({ kind: 'put', key: i, node: 4, level: 2, context: 'none' }));
  const rots = Array.from({ length: 10 }, (_, i): Fault => ({ kind: 'rot', atMs: 3200 + i, node: 4, place: i / 10 }));
  const faults = [
    ...[0, 1].map((away) => apart(1000, 2399, away, [2, 3, 4])),
    ...rots,
    crash(3300, 4),
    ...[0, 1].map((away) => apart(3399.1, 76_000, away, [2, 3])),
  ];
  return onFive(plan(25, 90_000, writes, faults));
}

/** All is written and overwritten, objects vanish from one disk after another, and everybody goes on reading. */
function vanishing(): Plan {
  const writes = requests(0, 3000, 20, (i) => ({ kind: i % 9 === 8 ? 'delete' : 'put', level: 'all' }));
  const reads = requests(3000, 12_000, 25, (i) => ({
    kind: 'get',
    key: i % 12,
    level: i % 2 === 0 ? 'all' : 'quorum',
  }));
  const losses = [0, 1, 2].map((node): Fault => ({ kind: 'vanish', atMs: 4000 + 2500 * node, node, place: node / 3 }));
  return plan(27, 14_000, [...writes, ...reads], losses);
}

/** The same, but the nodes keep running, and each loses a key or a record again and again. */
function losingSilently(): Plan {
  const losses = Array.from(
    { length: 6 },
    (_, i): Fault => ({
      kind: 'rot',
      atMs: 4000 + 1200 * i,
      node: i % 3,
      place: i / 6,
      loss: i < 3 ? 'key' : 'record',
    }),
  );
  return { ...vanishing(), faults: losses };
}

function apart(atMs: number, forMs: number, one: number, others: readonly number[]): Fault {
  const links = others.flatMap((other) => [[one, other] as const, [other, one] as const]);
  return { kind: 'cut', atMs, forMs, flapMs: 0, links };
}

/** What disks forget, and what is forgotten on purpose. */
export const REPAIR_SCENARIOS: Scenarios = [
  ['a disk loses an object, in a node that comes back without it', damaged(false)],
  ['a disk alters an object, in a node that comes back with it', damaged(true)],
  ['objects vanish from one disk after another while everybody reads', vanishing()],
  ['running nodes lose objects while everybody reads', losingSilently()],
  [
    'objects of an owner are damaged, of which it can ask only who has not seen them',
    // For longer than the minute after which what nobody can tell counts as lost.
    damagedAmongFew([apart(2399.1, 76_000, 1, [0, 2])], 90_000),
  ],
  [
    'objects of an owner are damaged, and the disk of who has seen them fails for a while',
    // The second owner must no longer have these objects in memory.
    damagedAmongFew([{ ...disk(1, 1), atMs: 42_250, readErrors: 1, forMs: 16_000 }], 60_000, 40_000),
  ],
  ['objects of an owner are damaged, of which those who stand in for the others have the rest', damagedBesideHints()],
  ['those who own nothing are cut off and write, and one of them ends meanwhile', endingWhileCutOff()],
  ['a folder is lost after the actors that wrote to it were retired', retiredBeforeCaughtUp()],
  ['a folder is put back after its last writes, which nobody else had seen, were retired', putBackAfterRetirement()],
];

const NODES = 6;
const MOVE_MS = 8000;
const KEYS = 400;

const all = Array.from({ length: NODES }, (_, node) => node);

/**
 * All partitions get other owners in every round. Of each key one write is read soon after, at another node, so that
 * nothing mends a loss.
 */
function moving(
  seed: number,
  count: number,
  ask: (i: number) => Partial<Ask>,
  faults: (atMs: number, i: number) => Fault[],
): Plan {
  const endMs = 1000 + count * MOVE_MS;
  const pairs = requests(500, endMs, 15, (i) => {
    return { ...{ kind: 'put', node: (i * 5) % NODES, key: i % KEYS }, ...ask(i) };
  });
  const reads = pairs.map((write, i) => ({
    ...write,
    atMs: write.atMs + 20,
    kind: 'get' as const,
    node: (i + 3) % NODES,
  }));
  const moves = rounds<Fault>(count, MOVE_MS, (atMs, i) => [
    { kind: 'move', atMs, node: i % NODES, draw: i, n: undefined },
    ...faults(atMs, i),
  ]);
  return onSix(plan(seed, endMs, [...pairs, ...reads], moves));
}

function onSix({ shape, ...rest }: Plan): Plan {
  return {
    ...rest,
    shape: { ...shape, nodes: NODES, partitions: 16, clocks: all.map(() => ({ rate: 1, offsetMs: 0 })) },
  };
}

/** In both directions. */
function cutOff(atMs: number, forMs: number, some: readonly number[], others: readonly number[]): Fault {
  const links = some.flatMap((a) =>
    others.flatMap((b): [number, number][] => [
      [a, b],
      [b, a],
    ]),
  );
  return { kind: 'cut', atMs, forMs, flapMs: 0, links };
}

/** Those who are not among them. */
const without = (some: readonly number[]): readonly number[] => all.filter((node) => !some.includes(node));

/** When the owners change, one node does not hear of it for a while: the first node leads, and does not reach it. */
function unheard(): Plan {
  return moving(
    32,
    6,
    () => ({ context: 'none', timeoutMs: 300 }),
    (atMs, i) => [cutOff(atMs - 50, 6000, [1 + (i % 5)], [0])],
  );
}

/** Between two changes some nodes are cut off, and write what they do not own: what they did own, or will. */
function amongStandIns(): Plan {
  return moving(
    33,
    8,
    (i) => ({ node: i % 2 === 0 ? Math.floor(i / 400) % NODES : (i * 5) % NODES }),
    (atMs, i) => {
      const some = [i % NODES, (i + 1) % NODES];
      return [cutOff(atMs + 3500, 1200, some, without(some))];
    },
  );
}

/**
 * Soon after partitions have become joint, two nodes are cut off from the others, and so stay in that stage while the
 * others step back. Each key is written once, and read when the two have just returned.
 */
function steppingBack(): Plan {
  const keys = 150;
  const operations = rounds(2, 2 * MOVE_MS, (atMs, round) => [
    ...requests(atMs, atMs + 6000, 40, (i) => ({ kind: 'put', node: i % NODES, key: round * keys + i })),
    ...requests(atMs + 6000, atMs + 12_000, 10, (i) => ({
      kind: 'get',
      node: i % NODES,
      key: round * keys + ((i * 7) % keys),
    })),
  ]).map((one) => ({ ...one, context: 'none' as const, timeoutMs: 300, sloppy: false }));
  const faults = rounds<Fault>(2, 2 * MOVE_MS, (atMs, i) => {
    const some = [2 * i + 1, 2 * i + 2];
    return [{ kind: 'move', atMs, node: 0, draw: i, n: undefined }, cutOff(atMs + 300, 5700, some, without(some))];
  });
  const { shape, ...rest } = onSix(plan(35, 1000 + 4 * MOVE_MS, operations, faults));
  // Hints would mend what a next owner has missed.
  return { ...rest, shape: { ...shape, hintBytes: 0 } };
}

/** One node after the other is down, and there is one copy fewer each time. */
function fewerCopies(): Plan {
  const operations = requests(0, 20_000, 20, (i) => ({ kind: i % 2 === 0 ? 'put' : 'get', node: i % NODES }));
  const losses = [1, 2].map((node, i): Fault => ({ kind: 'fewer', atMs: 1000 + 9000 * i, node, forMs: 3000 }));
  return onSix(plan(34, 20_000, operations, losses));
}

export const OWNERSHIP_SCENARIOS: Scenarios = [
  ['a node is lost, and there are to be fewer copies', fewerCopies()],
  ['partitions change their owners again and again, and not everybody hears of it in time', unheard()],
  ['partitions change their owners again and again, and some are cut off and write for others', amongStandIns()],
  ['joint partitions lose most of their next owners, step back, and go on', steppingBack()],
];
