/**
 * Compresses the clocks of a long feed cursor. Every owner coordinates writes, so a partition has a counter for each.
 * These are predictable: either all partitions get similar numbers of writes, or a partition that is busy for one actor
 * is busy for the others, too. Only the errors of the prediction are stored.
 *
 * ```
 * [partitions][the known partitions][actors], and for each actor
 *   [actor][the partitions with all its counters]
 *   [the partitions with gaps][their runs]
 *   [the partitions with the counters from 1 up][median of the last ones][u8 predictor][errors]
 * ```
 */

import { type ByteReader, ByteWriter } from '../../core/bytes.ts';
import { type Actor, readActor, writeActor } from '../../core/causality/dot.ts';
import type { ActorDots, DotSet } from '../../core/causality/dot-set.ts';
import { ALL_COUNTERS, isAll, type Runs, readRuns, writeRuns } from '../../core/causality/runs.ts';
import { memoized } from '../../core/memoized.ts';
import { medianOf, readRice, writeRice } from './rice-code.ts';

/** What the reader has seen of each partition. Undefined: the partition needs a snapshot. */
export type Clocks = readonly (DotSet | undefined)[];

/** An actor's counter is predicted as its median, or as that times the partition's load under the previous actors. */
const PREDICTOR = { median: 0, load: 1 } as const;
/** Keeps errors within the range of a varint. Larger counters are written as runs. */
const PREDICTED_MAX = 2 ** 48;

export function writeCompressed(out: ByteWriter, clocks: Clocks): void {
  writePartitions(out.varint(clocks.length), clocks, () => true);
  const actors = runsByActor(clocks);
  const loads = new Loads(clocks.length);
  out.varint(actors.length);
  for (const [actor, byPartition] of actors) {
    writeActor(out, actor);
    writePartitions(out, byPartition, isAll);
    for (const partition of writePartitions(out, byPartition, (runs) => !isAll(runs) && !isPredictable(runs)))
      writeRuns(out, byPartition[partition] ?? []);
    const partitions = writePartitions(out, byPartition, isPredictable);
    const lastOf = (partition: number): number => byPartition[partition]?.[1] ?? 0;
    const median = medianOf(partitions.map(lastOf));
    const encodings = Object.values(PREDICTOR).map((predictor) => {
      const errors = partitions.map((one) => zigzag(lastOf(one) - loads.predict(predictor, one, median)));
      const encoding = new ByteWriter().u8(predictor);
      writeRice(encoding, errors);
      return encoding.view();
    });
    out.varint(median).raw(encodings.reduce((a, b) => (b.length < a.length ? b : a)));
    for (const partition of partitions) loads.add(partition, lastOf(partition), median);
  }
}

export function readCompressed(source: ByteReader): Clocks {
  const clocks = Array.from({ length: source.varint() }, (): ActorDots[] | undefined => undefined);
  for (const partition of readPartitions(source)) clocks[partition] = [];
  const loads = new Loads(clocks.length);
  for (let actors = source.varint(); actors > 0; actors--) {
    const actor = readActor(source);
    for (const partition of readPartitions(source)) clocks[partition]?.push({ actor, runs: ALL_COUNTERS });
    for (const partition of readPartitions(source)) clocks[partition]?.push({ actor, runs: readRuns(source) });
    const partitions = readPartitions(source);
    const median = source.varint();
    const predictor = source.u8();
    const errors = readRice(source);
    for (const [at, partition] of partitions.entries()) {
      const last = loads.predict(predictor, partition, median) + unzigzag(errors[at] ?? 0);
      clocks[partition]?.push({ actor, runs: [1, last] });
      loads.add(partition, last, median);
    }
  }
  return clocks;
}

/** The actors in ascending order, each with its runs in every partition. */
export function runsByActor(clocks: Clocks): readonly (readonly [Actor, readonly (Runs | undefined)[]])[] {
  const byActor = new Map<Actor, (Runs | undefined)[]>();
  for (const [partition, clock] of clocks.entries())
    for (const { actor, runs } of clock ?? []) {
      const byPartition = memoized(byActor, actor, (): (Runs | undefined)[] => clocks.map(() => undefined));
      byPartition[partition] = runs;
    }
  return [...byActor].sort(([a], [b]) => a - b);
}

/** For each partition, the sum of its counters so far, and the sum of the medians of their actors. */
class Loads {
  private readonly counters: Float64Array;
  private readonly medians: Float64Array;

  constructor(partitions: number) {
    this.counters = new Float64Array(partitions);
    this.medians = new Float64Array(partitions);
  }

  add(partition: number, counter: number, median: number): void {
    this.counters[partition] = (this.counters[partition] ?? 0) + counter;
    this.medians[partition] = (this.medians[partition] ?? 0) + median;
  }

  /** Part of the format. IEEE 754 defines these operations exactly, so all nodes compute the same. */
  predict(predictor: number, partition: number, median: number): number {
    const medians = this.medians[partition] ?? 0;
    if (predictor === PREDICTOR.median || medians === 0) return median;
    return Math.min(PREDICTED_MAX, Math.round((median * (this.counters[partition] ?? 0)) / medians));
  }
}

const isPredictable = (runs: Runs): boolean => runs.length === 2 && runs[0] === 1 && (runs[1] ?? 0) <= PREDICTED_MAX;

const zigzag = (error: number): number => (error < 0 ? -2 * error - 1 : 2 * error);
const unzigzag = (code: number): number => (code % 2 === 1 ? -(code + 1) / 2 : code / 2);

/**
 * Writes and returns the partitions whose item exists and matches. They are run-length encoded: the distances between
 * the partitions at which a range of them begins or has ended.
 */
function writePartitions<Item>(
  out: ByteWriter,
  items: readonly (Item | undefined)[],
  matches: (item: Item) => boolean,
): readonly number[] {
  const partitions: number[] = [];
  const distances: number[] = [];
  let bound = -1;
  for (let partition = 0; partition <= items.length; partition++) {
    const item = items[partition];
    const isIncluded = item !== undefined && matches(item);
    if (isIncluded) partitions.push(partition);
    const isInRange = distances.length % 2 === 1;
    if (isIncluded === isInRange) continue;
    distances.push(partition - bound - 1);
    bound = partition;
  }
  // Gaps and ranges differ in length, so each gets a list of its own.
  for (const parity of [0, 1])
    writeRice(
      out,
      distances.filter((_, at) => at % 2 === parity),
    );
  return partitions;
}

function readPartitions(source: ByteReader): readonly number[] {
  const gaps = readRice(source);
  let bound = -1;
  return readRice(source).flatMap((distance, at) => {
    const first = bound + 1 + (gaps[at] ?? 0);
    bound = first + 1 + distance;
    return Array.from({ length: bound - first }, (_, offset) => first + offset);
  });
}
