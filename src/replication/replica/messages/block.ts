/**
 * A *block* carries writes to a node that is to merge or keep them: those of a lane, a repair or a hint.
 *
 *     block = entry*
 *     entry = flags u8 | run? | key | dots? | siblings
 *     run   = epoch | partition | target? | delta clock? | context
 *
 * Each entry is a whole filled container, so it can be merged alone, and in any order. A coordinator's writes to one
 * partition differ in their contexts only by their own dots. They form a *run*: its first entry has the context, and each
 * further one adds its dots to that. Blocks that are joined end to end are a block again.
 */

import { type ByteReader, type ByteWriter, DecodeError, readList } from '../../../core/bytes.ts';
import { readSiblings, writeSiblings } from '../../../core/causality/container.ts';
import { type Dot, readDot, sameDot, writeDot } from '../../../core/causality/dot.ts';
import { addDots, equalDotSets, readDotSet, writeDotSet } from '../../../core/causality/dot-set.ts';
import { dotsOfSiblings } from '../../../core/causality/sibling-list.ts';
import { epoch as epochOf, memberNumber, partition as partitionOf } from '../../../core/ids.ts';
import type { ReplicateRequest } from '../writes/replicated-write.ts';
import { readKey } from './key-address.ts';

/** The entry omits its dots, because they are those of its siblings. */
const HAS_DOTS_OF_SIBLINGS = 1;
const BEGINS_RUN = 2;
/** These describe a run, so only its first entry has them. */
const IS_HINT_DELIVERY = 4;
const IS_WRITE_BACK = 8;
const CAN_WAIT = 16;
const HAS_TARGET = 32;
const HAS_DELTA_CLOCK = 64;

export function writeBlock(out: ByteWriter, writes: readonly ReplicateRequest[]): void {
  let previous: ReplicateRequest | undefined;
  for (const write of writes) {
    const { key, dots, container } = write;
    const hasDotsOfSiblings = areDotsOfSiblings(write);
    const flags = hasDotsOfSiblings ? HAS_DOTS_OF_SIBLINGS : 0;
    if (previous !== undefined && continuesRun(previous, write)) out.u8(flags);
    else writeRun(out.u8(flags | BEGINS_RUN | flagsOfRun(write)), write);
    out.string(key);
    if (!hasDotsOfSiblings) writeDots(out, dots);
    writeSiblings(out, container.siblings);
    previous = write;
  }
}

function areDotsOfSiblings({ dots, container: { siblings } }: ReplicateRequest): boolean {
  return dots.length === siblings.length && siblings.every(({ dot }, at) => sameDot(dot, dots[at] ?? dot));
}

function continuesRun(previous: ReplicateRequest, write: ReplicateRequest): boolean {
  return (
    previous.partition === write.partition &&
    previous.epoch === write.epoch &&
    previous.target === write.target &&
    previous.deltaClock === write.deltaClock &&
    flagsOfRun(previous) === flagsOfRun(write) &&
    equalDotSets(addDots(previous.container.context, write.dots), write.container.context)
  );
}

const flagsOfRun = ({ isHintDelivery, writeBack, canWait, target, deltaClock }: ReplicateRequest): number =>
  (isHintDelivery === true ? IS_HINT_DELIVERY : 0) |
  (writeBack === true ? IS_WRITE_BACK : 0) |
  (canWait === true ? CAN_WAIT : 0) |
  (target === undefined ? 0 : HAS_TARGET) |
  (deltaClock === undefined ? 0 : HAS_DELTA_CLOCK);

function writeRun(out: ByteWriter, { epoch, partition, target, deltaClock, container }: ReplicateRequest): void {
  out.varint(epoch).varint(partition);
  if (target !== undefined) out.varint(target);
  if (deltaClock !== undefined) writeDotSet(out, deltaClock);
  writeDotSet(out, container.context);
}

function writeDots(out: ByteWriter, dots: readonly Dot[]): void {
  out.varint(dots.length);
  for (const dot of dots) writeDot(out, dot);
}

/** Reads all that is left of the source, at least one entry. Versions are views into it. Errors: DecodeError. */
export function readBlock(source: ByteReader): readonly ReplicateRequest[] {
  const writes: ReplicateRequest[] = [];
  let run: Run | undefined;
  do {
    const flags = source.u8();
    const beginsRun = (flags & BEGINS_RUN) !== 0;
    if (flags >= (beginsRun ? 2 * HAS_DELTA_CLOCK : BEGINS_RUN)) throw new DecodeError('an unknown flag');
    if (beginsRun) run = readRun(source, flags);
    if (run === undefined) throw new DecodeError('an entry outside a run');
    const key = readKey(source);
    const named = (flags & HAS_DOTS_OF_SIBLINGS) === 0 ? readDots(source) : undefined;
    const siblings = readSiblings(source);
    const dots = named ?? dotsOfSiblings(siblings);
    if (!beginsRun) run.context = addDots(run.context, dots);
    // No spread: it takes microseconds, and this runs for every write.
    const { epoch, partition, target, deltaClock, isHintDelivery, writeBack, canWait, context } = run;
    const container = { siblings, context };
    writes.push({ epoch, partition, key, dots, container, deltaClock, target, isHintDelivery, writeBack, canWait });
  } while (source.remaining > 0);
  return writes;
}

type Run = ReturnType<typeof readRun>;

const readRun = (source: ByteReader, flags: number) => ({
  epoch: epochOf(source.varint()),
  partition: partitionOf(source.varint()),
  target: (flags & HAS_TARGET) === 0 ? undefined : memberNumber(source.varint()),
  deltaClock: (flags & HAS_DELTA_CLOCK) === 0 ? undefined : readDotSet(source),
  context: readDotSet(source),
  isHintDelivery: (flags & IS_HINT_DELIVERY) !== 0,
  writeBack: (flags & IS_WRITE_BACK) !== 0,
  canWait: (flags & CAN_WAIT) !== 0,
});

const readDots = (source: ByteReader): readonly Dot[] => readList(source, () => readDot(source));
