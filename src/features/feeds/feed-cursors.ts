/** The cursors of change feeds: the reader's causal clock of each partition, in one of two encodings. */

import { ByteReader, ByteWriter, tryDecode } from '../../core/bytes.ts';
import { readActor, writeActor } from '../../core/causality/dot.ts';
import type { ActorDots } from '../../core/causality/dot-set.ts';
import { ALL_COUNTERS, isAll, type Runs, readRuns, writeRuns } from '../../core/causality/runs.ts';
import type { TokenMac } from '../../core/contexts/context-token.ts';
import { seal, unseal } from '../listings/cursors.ts';
import { type Clocks, readCompressed, runsByActor, writeCompressed } from './compressed-clocks.ts';

/**
 * The kind of short feed cursors. Most partitions have the same actors, so each actor is stored once, with its
 * counters in all partitions. This takes a third of the length. Browsers send the cursor in a header, and proxies limit
 * all of it to 8 KiB.
 *
 * ```
 * [u8 kind][partitions][the known partitions][actors]
 * and for each actor [actor][u8 form][its partitions] and for each of these its runs
 * ```
 */
const FEED_BY_ACTOR = 0x53;

/** Encodings of an actor's runs. */
const FORM = { all: 0, upTo: 1, runs: 2 } as const;

/** The kind of long feed cursors: see `compressed-clocks.ts`. */
const FEED_COMPRESSED = 0x5a;
/** About 4,000 characters. Shorter cursors fit any header, and take less time to write. */
const UNCOMPRESSED_BYTES_MAX = 3000;

const FEED_READERS = [
  [FEED_BY_ACTOR, readByActor],
  [FEED_COMPRESSED, readCompressed],
] as const;

export function sealFeedCursor(bucket: string, clocks: Clocks, macOf: TokenMac): string {
  const encode = (kind: number, write: typeof writeByActor): Uint8Array => {
    const out = new ByteWriter().u8(kind);
    write(out, clocks);
    return out.view();
  };
  const plain = encode(FEED_BY_ACTOR, writeByActor);
  if (plain.length <= UNCOMPRESSED_BYTES_MAX) return seal(bucket, plain, macOf);
  const compressed = encode(FEED_COMPRESSED, writeCompressed);
  return seal(bucket, compressed.length < plain.length ? compressed : plain, macOf);
}

/** Undefined if the cursor was not issued by this bucket. */
export function openFeedCursor(bucket: string, cursor: string, macOf: TokenMac): Clocks | undefined {
  for (const [kind, read] of FEED_READERS) {
    const body = unseal(bucket, cursor, kind, macOf);
    if (body !== undefined) return tryDecode(() => read(new ByteReader(body.subarray(1))));
  }
  return undefined;
}

function writeByActor(out: ByteWriter, clocks: Clocks): void {
  const actors = runsByActor(clocks);
  writeBitmap(out.varint(clocks.length), clocks);
  out.varint(actors.length);
  for (const [actor, byPartition] of actors) {
    const all = byPartition.filter((runs) => runs !== undefined);
    const isUpTo = all.every((runs) => runs.length === 2 && runs[0] === 1 && !isAll(runs));
    const form = all.every(isAll) ? FORM.all : isUpTo ? FORM.upTo : FORM.runs;
    writeActor(out, actor);
    writeBitmap(out.u8(form), byPartition);
    if (form === FORM.upTo) for (const [, last = 0] of all) out.varint(last);
    if (form === FORM.runs) for (const runs of all) writeRuns(out, runs);
  }
}

function readByActor(source: ByteReader): Clocks {
  const partitionCount = source.varint();
  const clocks = readBitmap(source, partitionCount).map((isKnown): ActorDots[] | undefined =>
    isKnown ? [] : undefined,
  );
  for (let actors = source.varint(); actors > 0; actors--) {
    const actor = readActor(source);
    const form = source.u8();
    const read = (): Runs =>
      form === FORM.all ? ALL_COUNTERS : form === FORM.upTo ? [1, source.varint()] : readRuns(source);
    for (const [partition, isThere] of readBitmap(source, partitionCount).entries())
      if (isThere) clocks[partition]?.push({ actor, runs: read() });
  }
  return clocks;
}

/** One bit for each item: whether it is defined. */
function writeBitmap(out: ByteWriter, items: readonly unknown[]): void {
  for (let from = 0; from < items.length; from += 8)
    out.u8(items.slice(from, from + 8).reduce((bits: number, one, at) => bits | (one === undefined ? 0 : 1 << at), 0));
}

function readBitmap(source: ByteReader, count: number): readonly boolean[] {
  const bytes = source.raw(Math.ceil(count / 8));
  return Array.from({ length: count }, (_, at) => (((bytes[at >> 3] ?? 0) >> (at & 7)) & 1) === 1);
}
