import type { Fault, Plan } from '../planning/plan.ts';
import { type Ask, plan, requests } from './schedules.ts';

/** Data centres whose links are cut. Each is a zone, and node i is in zone i % `zones`. */
function centres(
  {
    zones,
    nodes,
    n,
    partitions,
  }: { readonly zones: number; readonly nodes: number; readonly n: number; readonly partitions: number },
  { seed, shape, ...rest }: Plan,
): Plan {
  const clocks = Array.from({ length: nodes }, (_, node) => ({ rate: 1, offsetMs: 10 * (node % zones) }));
  return { seed, ...rest, shape: { ...shape, nodes, zones, n, partitions, clocks } };
}

/** Nothing passes between nodes of these two zones. */
function split(
  atMs: number,
  forMs: number,
  apart: readonly (readonly [number, number])[],
  { zones, nodes }: { readonly zones: number; readonly nodes: number },
): Fault {
  const all = Array.from({ length: nodes }, (_, node) => node);
  const isApart = (a: number, b: number): boolean =>
    apart.some(
      ([one, other]) => (a % zones === one && b % zones === other) || (a % zones === other && b % zones === one),
    );
  const links = all.flatMap((a) => all.flatMap((b) => (isApart(a, b) ? [[a, b] as const] : [])));
  return { kind: 'cut', atMs, forMs, flapMs: 0, links };
}

/** One zone after another is cut off, then two see each other only through the third, then all are alone. */
export function fiftyNodes(): Plan {
  const size = { zones: 3, nodes: 50, n: 3, partitions: 64 };
  const levels = ['quorum', 'local_quorum', 'one'] as const;
  const ask = (i: number): Ask => ({
    ...{ kind: i % 3 === 2 ? 'get' : 'put', key: i % 40, node: (7 * i) % 50, client: i % 8 },
    ...{ level: levels[i % 3] ?? 'one', timeoutMs: 1000 },
  });
  const splits = [
    [
      [0, 1],
      [0, 2],
    ],
    [
      [1, 0],
      [1, 2],
    ],
    [
      [2, 0],
      [2, 1],
    ],
    [[0, 1]],
    [
      [0, 1],
      [0, 2],
      [1, 2],
    ],
  ] as const;
  const faults = splits.map((apart, i) => split(500 + i * 2500, 2000, apart, size));
  return centres(size, plan(50, 13_000, requests(0, 13_000, 13, ask), faults));
}

/**
 * Both centres are written to for the ten minutes, each with the quorum that it has by itself, the same keys and
 * others.
 */
export function twoCentres(): Plan {
  const size = { zones: 2, nodes: 6, n: 6, partitions: 4 };
  const ask = (i: number): Ask => ({
    ...{ kind: i % 4 === 3 ? 'get' : 'put', key: i % 30, node: i % 6, client: i % 6 },
    ...{ level: 'local_quorum', timeoutMs: 1000, context: i % 2 === 0 ? 'seen' : 'none' },
  });
  const MINUTES_MS = 600_000;
  return centres(
    size,
    plan(2, MINUTES_MS + 4000, requests(0, MINUTES_MS + 3000, 500, ask), [split(2000, MINUTES_MS, [[0, 1]], size)]),
  );
}
