import { DecodeError, tryDecode } from '../core/bytes.ts';
import { FatalError } from '../platform/contracts/errors.ts';
import type { LoggedWrite, Sequence } from '../platform/contracts/ports.ts';
import type { StoreChange } from '../platform/contracts/store-change.ts';
import { Checkpointer } from './checkpoint.ts';
import { Contents } from './contents.ts';
import type { Checksum32, LogSegment } from './devices.ts';
import { StorageEngine } from './engine.ts';
import { TableRepair } from './keys/table-repair.ts';
import { GROUP_MAGIC, groupAt, groupStartsAt, type LogGroup, recordsOf } from './log/log-format.ts';
import { SegmentRing } from './log/segment-ring.ts';
import { WriteAheadLog } from './log/write-ahead-log.ts';
import { Prefetcher } from './prefetcher.ts';
import { SpaceMonitor } from './space-monitor.ts';
import { CheckedTable, STORE_KEY, storeRecord, tableRecordOf } from './state/state-format.ts';
import { type StoreOptions, type StoreSettings, settingsOf } from './store-options.ts';

/**
 * Crash recovery: opens the store over its devices, replays the log into the memtable, and continues in a new segment.
 *
 * If the log may grow meanwhile, a large memtable is checkpointed in the background, as it would have been without the
 * crash. But after a torn end, the state gets the whole content of the log before the first new change is accepted. So
 * that end is never read again, and its sequences are reused only when no segment can still hold them. If a damaged
 * state cannot be written yet, the torn end is erased instead, and the log continues there: no checkpoint would free a
 * segment that each start adds.
 *
 * Throws `FatalError` when what was durable cannot be recovered.
 */
export async function openStore(options: StoreOptions): Promise<StorageEngine> {
  const settings = settingsOf(options);
  const { state, checksum32, limits } = settings;
  const segments = await Promise.all((await settings.log.list()).map((number) => settings.log.open(number)));
  const table = new CheckedTable(state, checksum32);
  const prefetcher = new Prefetcher(settings);
  const repair = new TableRepair(settings, table, prefetcher);
  const written = await repair.atStart();
  const { completed, generation = 0 } = tableRecordOf(table) ?? {};
  if (completed !== undefined && segments.length === 0) throw new FatalError(LOG_MISSING);
  const contents = new Contents(table, settings, generation, written, prefetcher);
  const mayWrite = async (): Promise<boolean> =>
    !repair.isWaiting && repair.makeWritable(contents.written, contents.lost);
  const counts = (await mayWrite()) ? contents.written.writes([], contents.written.vanished) : [];
  if (counts.length > 0) await state.write(counts);

  const checkpointer = new Checkpointer(completed ?? 0, settings, contents, table, repair, () =>
    segmentRing.dropSpares(),
  );
  const logged = new LoggedWrites();
  const replayedBytesMax = Math.min(limits.memtableBytesMax, REPLAYED_CHECKPOINTS * limits.checkpointBytes);
  const take = async (first: Sequence, records: readonly StoreChange[]): Promise<void> => {
    if (prefetcher.isCold)
      await Promise.all(records.map((one) => one.kind === 'object' && contents.prefetch(one.partition, one.key)));
    for (const [i, record] of records.entries()) contents.apply(record, first + i);
    if (records.some(isDamageNote)) contents.lost.needsRepair = true;
    if (contents.bytes >= replayedBytesMax && (await mayWrite())) await checkpointer.run(undefined, onDisk);
  };
  const { last, replayed, endOffset, tornEnd } = await replayLog(settings, segments, completed ?? 0, take, logged);
  const spaceMonitor = new SpaceMonitor(settings, contents, checkpointer);
  checkpointer.onReleased = () => spaceMonitor.update();
  const hasSpare = segments.some((one) => !replayed.includes(one) && one.bytes === settings.log.segmentBytes);
  const mayGrow = replayed.length <= KEPT_SEGMENTS_MAX && hasSpare && (await spaceMonitor.hasAmpleSpace());
  const isReadOnly = !(await mayWrite());
  if (isReadOnly && tornEnd !== undefined && replayed.includes(tornEnd.segment))
    await tornEnd.segment.renew(tornEnd.content.fill(0, tornEnd.offset));
  const isDeferred = isReadOnly || (tornEnd === undefined && mayGrow && contents.entries > limits.batchEntries);
  const hasWritten = !isDeferred && (await checkpointer.run(last, onDisk));
  // The log is about to be reused, and a killed process may have left its last commit only in the page cache.
  if (!hasWritten && !isReadOnly && completed !== undefined)
    await state.write([table.entry(STORE_KEY, storeRecord(completed, generation))]);
  for (let hasMore = !isReadOnly; hasMore; ) hasMore = await checkpointer.rewriteMarks();

  const full = isDeferred ? replayed.map((segment) => ({ segment, last })) : [];
  const segmentRing = await SegmentRing.adopt(
    settings,
    spaceMonitor,
    segments,
    full,
    isReadOnly ? endOffset : undefined,
  );
  if (completed === undefined) await state.write([table.entry(STORE_KEY, storeRecord(0, generation))]);
  const log = new WriteAheadLog(settings, segmentRing, last, (error) => engine.fail(error));
  repair.remember = damageNoter(log, checkpointer);
  const engine = new StorageEngine(settings, contents, log, checkpointer, spaceMonitor, repair, logged.latest);
  if (isDeferred) engine.checkpointLater();
  await spaceMonitor.start(engine);
  return engine;
}

/** The log notes a damaged table as the removal of this record, which never exists. So a checkpoint ends the note. */
const DAMAGE_NOTE = 'damaged-state';

const isDamageNote = (record: StoreChange): boolean => record.kind === 'meta' && record.changes[0]?.key === DAMAGE_NOTE;

function damageNoter(log: WriteAheadLog, checkpointer: Checkpointer): () => Promise<void> {
  let noted: Sequence = 0;
  return async () => {
    // A mere check for space can begin a checkpoint. The log must not grow within its caller's step.
    await Promise.resolve();
    if (noted > checkpointer.completed) return;
    log.append([{ kind: 'meta', changes: [{ key: DAMAGE_NOTE, value: undefined }] }]);
    noted = log.lastSequence;
    await log.durable(noted, 'flush');
  };
}

/** The replay keeps the changes of this many checkpoints in memory. */
const REPLAYED_CHECKPOINTS = 4;
/** Each start adds a segment until a checkpoint ends. Without a limit, a crash loop would fill the disk. */
const KEPT_SEGMENTS_MAX = REPLAYED_CHECKPOINTS + 2;

const LOG_MISSING =
  'The log is missing from the data folder, though the folder has been in use: changes may be lost. ' +
  'Put back the missing files, or empty the folder: the node then fetches everything from the other owners.';

/** Checkpoints during the replay need not wait for a flush of the log: their changes were read from the disk. */
const onDisk = (): Promise<void> => Promise.resolve();

interface Replay {
  /** The sequence of the last change. */
  readonly last: Sequence;
  /** The segments with changes that the state lacked. */
  readonly replayed: readonly LogSegment[];
  /** Where the changes end in the last of them, if there is one. */
  readonly endOffset: number | undefined;
  readonly tornEnd: LogPosition | undefined;
}

/**
 * Replays the log: passes every change after `completed` to `take`, in order and without a gap: those of one group
 * together, from sequence `first` on. Byte strings in them are views: copy what is kept. All of them are on disk, since
 * the state must not run ahead of the log there. `logged` gets all writes that the log has, up to the last change.
 *
 * If the next change is missing, either a power cut tore the end of the log, or something damaged the log (rule
 * torn-tail-only). It is damage if any later group says that the change had been flushed. Otherwise it was never
 * acknowledged as durable, and it is dropped with all that follows. Damage to the last group that was flushed looks
 * like a torn end, since no later group vouches for it. Changes up to `completed` are in the state already, so it does
 * not matter if they are missing here.
 */
async function replayLog(
  { checksum32, logger }: StoreSettings,
  segments: readonly LogSegment[],
  completed: Sequence,
  take: (first: Sequence, records: readonly StoreChange[]) => Promise<void>,
  logged: LoggedWrites,
): Promise<Replay> {
  let last = completed;
  let end: LogPosition | undefined;
  let endOffset: number | undefined;
  let droppedBytes = 0;
  const replayed: LogSegment[] = [];
  for await (const position of scanLog(segments, checksum32)) {
    const { group } = position;
    if (group === undefined) {
      end ??= position;
      continue;
    }
    const groupLast = group.first + group.count - 1;
    if (groupLast <= last) {
      logged.addCompleted(group, completed);
      continue;
    }
    if (droppedBytes === 0 && group.first <= last + 1) {
      if (replayed.at(-1) !== position.segment) {
        await position.segment.renew(position.content);
        replayed.push(position.segment);
      }
      // A checkpoint may have ended in the middle of the group.
      const first = last + 1;
      const records = recordsAt(position, group);
      logged.add(records);
      await take(first, records.slice(first - group.first));
      last = groupLast;
      endOffset = group.end;
      end = undefined;
      continue;
    }
    end ??= position;
    if (group.flushed > last)
      throw damage(end, `change ${last + 1} is missing, although change ${group.first} records it as flushed`);
    droppedBytes += group.end - position.offset;
  }
  if (end !== undefined) {
    const fields = { segment: end.segment.name, offset: end.offset, wholeGroupBytes: droppedBytes, lastChange: last };
    logger.warn(fields, 'dropped the torn tail of the log: it had never been flushed');
  }
  return { last, replayed, endOffset, tornEnd: end };
}

interface LogPosition {
  readonly segment: LogSegment;
  readonly content: Uint8Array;
  readonly offset: number;
  /** Undefined if the group is incomplete. */
  readonly group: LogGroup | undefined;
}

/** Yields each group written since its segment was recycled, in order. After damage it searches byte by byte. */
async function* scanLog(segments: readonly LogSegment[], checksum32: Checksum32): AsyncGenerator<LogPosition> {
  for (const segment of segments) {
    const content = await readSegment(segment);
    let offset = 0;
    while (offset >= 0 && offset < content.length) {
      const group = groupAt(content, offset, segment.number, checksum32);
      if (group !== undefined || groupStartsAt(content, offset, segment.number))
        yield { segment, content, offset, group };
      offset = group?.end ?? content.indexOf(GROUP_MAGIC, offset + 1);
    }
  }
}

async function readSegment(segment: LogSegment): Promise<Buffer> {
  const bytes = Buffer.allocUnsafeSlow(segment.bytes);
  for (let offset = 0; offset < bytes.length; offset += READ_BYTES) {
    bytes.set(await segment.read(offset, Math.min(READ_BYTES, bytes.length - offset)), offset);
  }
  return bytes;
}

const READ_BYTES = 1 << 20;

function recordsAt(position: LogPosition, group: LogGroup): readonly StoreChange[] {
  try {
    return recordsOf(group);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw damage(position, `change ${group.first} has an unknown format (${error.message})`);
  }
}

export const HOW_TO_REFILL =
  'Set the folder aside and start with an empty one: the node then fetches everything from the other owners.';

function damage(position: LogPosition, what: string): FatalError {
  return new FatalError(
    `The log is damaged in ${position.segment.name} at offset ${position.offset}: ${what}. ` +
      `This node cannot start with this data. ${HOW_TO_REFILL}`,
  );
}

const WRITES_MAX = 262_144;

/** The latest writes in the log at the start, including checkpointed ones whose segment was not yet reused. */
class LoggedWrites {
  private writes: LoggedWrite[] = [];

  add(records: readonly StoreChange[]): void {
    for (const record of records) {
      if (record.kind !== 'object' && record.kind !== 'splice') continue;
      const { partition, key, dots } = record;
      if (dots.length === 0) continue;
      this.writes.push({ partition, key, dots, isRemoval: record.kind === 'object' && record.object === undefined });
    }
    if (this.writes.length > 2 * WRITES_MAX) this.writes = this.writes.slice(-WRITES_MAX);
  }

  /** Adds a group that the state has. `completed`: the last change that it has. */
  addCompleted(group: LogGroup, completed: number): void {
    if (group.first + group.count <= completed - WRITES_MAX) return;
    // These writes only save anti-entropy a full comparison, so a group in an unknown format can be skipped.
    this.add(tryDecode(() => recordsOf(group)) ?? []);
  }

  get latest(): readonly LoggedWrite[] {
    return this.writes.slice(-WRITES_MAX);
  }
}
