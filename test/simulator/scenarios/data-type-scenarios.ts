import type { Step } from '../../../src/core/crdt/operation.ts';
import type { CrdtType } from '../../../src/core/versions/version.ts';
import type { Fault, Plan } from '../planning/plan.ts';
import { BRIEF_KEY, incrementOf, markerOf, type TypedOperation } from '../workloads/typed-operations.ts';
import { CALM } from '../world/simulated-network.ts';
import type { Scenarios } from './hint-scenarios.ts';
import { plan, read, rounds } from './schedules.ts';

type Ask = Omit<TypedOperation, 'id'>;

const ROUNDS = 12;

function typed(seed: number, healMs: number, asked: readonly Ask[], faults: readonly Fault[]): Plan {
  const inOrder = asked.toSorted((a, b) => a.atMs - b.atMs);
  const typedOperations = inOrder.map((one, id) => {
    const isMarked = one.kind === 'change' && one.type !== 'counter';
    return { ...one, id, steps: isMarked ? [...one.steps, markerOf(one.type, id)] : one.steps };
  });
  return { ...plan(seed, healMs, [read(healMs / 2, 0, 0)], faults), typedOperations };
}

function change(atMs: number, node: number, type: CrdtType, key: number, steps: readonly Step[]): Ask {
  return {
    ...{ atMs, node, type, key, kind: 'change', steps },
  };
}

/** Every increment goes to all owners at once, with one `Idempotency-Key`. */
function incrementedEverywhere(): Plan {
  return typed(
    32,
    6000,
    rounds(20, 200, (atMs, i) => [
      {
        ...change(atMs, i % 3, 'counter', 0, [{ kind: 'increment', field: '', by: incrementOf(i) }]),
        ...{ again: [(i + 1) % 3, (i + 2) % 3], isAgainAtOnce: true },
      },
    ]),
    [],
  );
}

/** Two names with the same 32-bit hash. */
const TWINS = ['costarring', 'liquid'] as const;

/** Two counters whose names have the same hash are incremented in turn, each time at all owners at once. */
function twinsIncrementedEverywhere(): Plan {
  return typed(
    37,
    6000,
    rounds(10, 300, (atMs, i): readonly Ask[] => [
      { ...change(atMs - 50, i % 3, 'map', 0, []), kind: 'get' },
      ...TWINS.map(
        (field, at): Ask => ({
          ...change(atMs + 100 * at, i % 3, 'map', 0, [{ kind: 'increment', field, by: incrementOf(2 * i + at) }]),
          context: 'seen',
          again: [(i + 1) % 3, (i + 2) % 3],
          isAgainAtOnce: true,
        }),
      ),
    ]),
    [],
  );
}

/** A client reads two counters whose names have the same hash, and removes one at an owner that has missed both. */
function twinRemovedUnseen(): Plan {
  return typed(
    38,
    2000 + ROUNDS * 1000,
    rounds(ROUNDS, 1000, (atMs, round): readonly Ask[] => {
      const ask = (afterMs: number, node: number, steps: readonly Step[]): Ask => ({
        ...change(atMs + afterMs, node, 'map', 2 * round, steps),
        context: 'seen',
      });
      return [
        { ...ask(-80, 1, []), kind: 'get' },
        ask(
          -50,
          1,
          TWINS.map((field, digit) => ({ kind: 'increment', field, by: incrementOf(digit) })),
        ),
        { ...ask(-30, 1, []), kind: 'get' },
        ask(1, 0, [{ kind: 'remove', field: TWINS[0], member: undefined }]),
      ];
    }),
    rounds(ROUNDS, 1000, (atMs): readonly Fault[] => [
      { kind: 'cut', atMs: atMs - 55, forMs: 55, flapMs: 0, links: [1, 2].map((other) => [other, 0]) },
    ]),
  );
}

/**
 * The first owner misses what a map is given. It is asked to remove fields of which the client has read elsewhere, and
 * in every second round to delete the key, while nobody hears of either.
 */
function removedUnseen(): Plan {
  return typed(
    33,
    2000 + ROUNDS * 1000,
    rounds(ROUNDS, 1000, (atMs, round) => {
      const key = 2 * round + (round % 2);
      const get: Ask = { ...change(atMs - 80, 1, 'map', key, []), kind: 'get' };
      const fields: readonly Step[] = [
        { kind: 'add', field: 'tags', member: 'a' },
        { kind: 'increment', field: 'visits', by: incrementOf(0) },
        { kind: 'assign', field: 'name', json: `"v${round}"` },
      ];
      return [
        change(atMs - 90, 0, 'map', key, [{ kind: 'increment', field: 'visits', by: incrementOf(1) }]),
        get,
        { ...change(atMs - 50, 1, 'map', key, fields), context: 'seen' },
        { ...get, atMs: atMs - 30 },
        change(atMs + 1, 0, 'map', key, [{ kind: 'add', field: 'tags', member: 'c' }]),
        {
          ...change(atMs + 2, 0, 'map', key, [
            { kind: 'remove', field: 'tags', member: undefined },
            { kind: 'remove', field: 'visits', member: undefined },
          ]),
          context: 'seen',
          level: 1,
        },
        ...(round % 2 === 1 ? [{ ...get, atMs: atMs + 4, node: 0, kind: 'delete' as const, level: 1 }] : []),
        change(atMs + 400, 2, 'map', key, [{ kind: 'add', field: 'tags', member: 'b' }]),
      ];
    }),
    rounds(ROUNDS, 1000, (atMs, round): readonly Fault[] => [
      { kind: 'cut', atMs: atMs - 55, forMs: 55, flapMs: 0, links: [1, 2].map((other) => [other, 0]) },
      ...(round % 2 === 1
        ? [
            {
              kind: 'cut' as const,
              atMs: atMs + 0.5,
              forMs: 150,
              flapMs: 0,
              links: [1, 2].map((other) => [0, other] as const),
            },
          ]
        : []),
    ]),
  );
}

/**
 * A client reads a counter in a map, and removes it after another one has added to it: with the context of that read,
 * or without one at an owner that has yet to hear of the addition. In every third round it deletes the whole key there.
 */
function removedAndGrown(): Plan {
  const visits = (digit: number): readonly Step[] => [{ kind: 'increment', field: 'visits', by: incrementOf(digit) }];
  return typed(
    35,
    2000 + ROUNDS * 1000,
    rounds(ROUNDS, 1000, (atMs, round) => {
      const isDelete = round % 3 === 2;
      const ask = (afterMs: number, node: number, steps: readonly Step[]): Ask =>
        change(atMs + afterMs, node, 'map', 2 * round + Number(isDelete), steps);
      return [
        ask(-300, 0, visits(0)),
        { ...ask(-200, 1, []), kind: 'get' },
        ask(1, 0, visits(1)),
        isDelete
          ? { ...ask(10, 1, []), kind: 'delete' }
          : {
              ...ask(10, round % 2, [{ kind: 'remove', field: 'visits', member: undefined }]),
              context: round % 4 < 2 ? 'seen' : 'none',
            },
        ask(12, 0, visits(2)),
        ask(600, 2, visits(3)),
      ];
    }),
    rounds(ROUNDS, 1000, (atMs): readonly Fault[] => [
      { kind: 'cut', atMs, forMs: 100, flapMs: 0, links: [1, 2].map((other) => [0, other]) },
    ]),
  );
}

/**
 * The other owners miss the second of three increments. They hear of the third, but their answers are lost. Meanwhile
 * they are read without the first owner, which has all three in one sum.
 */
function incrementedUnheard(): Plan {
  return typed(
    36,
    2000 + ROUNDS * 1000,
    rounds(ROUNDS, 1000, (atMs, round) => {
      const increment = (afterMs: number, digit: number): Ask =>
        change(atMs + afterMs, 0, 'counter', 2 * round, [{ kind: 'increment', field: '', by: incrementOf(digit) }]);
      const get = (node: number): Ask => ({ ...change(atMs + 20, node, 'counter', 2 * round, []), kind: 'get' });
      return [increment(-100, 0), increment(0, 1), increment(7, 2), get(1), get(2)];
    }),
    rounds(ROUNDS, 1000, (atMs): readonly Fault[] => [
      { kind: 'weather', atMs: atMs - 1, forMs: 4, weather: { ...CALM, loss: 1 } },
      { kind: 'cut', atMs: atMs + 5, forMs: 150, flapMs: 0, links: [1, 2].map((other) => [other, 0]) },
    ]),
  );
}

/** A client reads a set and adds to it. Another has added `a` in between, which the first one's removal must spare. */
function removedWithContextOfWrite(): Plan {
  const step = (kind: 'add' | 'remove', member: string): readonly Step[] => [{ kind, field: '', member }];
  return typed(
    39,
    2000 + ROUNDS * 200,
    rounds(ROUNDS, 200, (atMs, round): readonly Ask[] => {
      const ask = (afterMs: number, steps: readonly Step[]): Ask =>
        change(atMs + afterMs, round % 3, 'set', 2 * round, steps);
      return [
        ask(0, step('add', 'c')),
        { ...ask(30, []), kind: 'get' },
        ask(60, step('add', 'a')),
        { ...ask(90, step('add', 'b')), context: 'seen' },
        { ...ask(120, step('remove', 'a')), context: 'seen' },
      ];
    }),
    [],
  );
}

/** Each value is read until it is over, and for a while after that. */
function expiring(): Plan {
  const types = ['counter', 'set', 'map'] as const;
  const first = (type: CrdtType, round: number): readonly Step[] =>
    type === 'counter' ? [{ kind: 'increment', field: '', by: incrementOf(round) }] : [];
  return typed(
    34,
    15_000,
    rounds(6, 2000, (atMs, round) =>
      types.flatMap((type): readonly Ask[] => [
        { ...change(atMs, round % 3, type, BRIEF_KEY, first(type, round)), ttlMs: 1000 },
        ...Array.from({ length: 15 }, (_, i): Ask => {
          return { ...change(atMs + 100 * (i + 1), i % 3, type, BRIEF_KEY, []), kind: 'get' };
        }),
      ]),
    ),
    [],
  );
}

/** Counters, sets and maps. */
export const DATA_TYPE_SCENARIOS: Scenarios = [
  ['every increment comes to all owners at once', incrementedEverywhere()],
  ['counters whose names have one hash are incremented at all owners at once', twinsIncrementedEverywhere()],
  ['one of two counters whose names have one hash is removed unseen', twinRemovedUnseen()],
  ['fields of a map are removed at an owner that has missed them', removedUnseen()],
  ['counters, sets and maps expire', expiring()],
  ['a counter in a map is removed while others add to it', removedAndGrown()],
  ['the other owners miss one of several increments', incrementedUnheard()],
  ['a client removes, with the context of its write, a member that it has not seen', removedWithContextOfWrite()],
];
