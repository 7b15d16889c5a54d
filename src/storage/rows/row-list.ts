import { ASCENDING, type KeyOrder } from '../../core/key-order.ts';
import { bisect } from '../../core/lists.ts';
import type { Row } from './row.ts';
import type { RowAddress } from './row-index.ts';
import { RowKey } from './row-key.ts';
import type { RowTable } from './row-table.ts';

/** Positions in the order of their keys. */
type Run = readonly number[];

interface Cursor {
  readonly run: Run;
  at: number;
  row: Row;
}

/** Sorting is part of the write that reaches this number, so it must take little time ... */
const UNSORTED_MAX = 1024;
/** ... and so must the merging of runs. */
const RUN_LENGTH_MAX = 4 * UNSORTED_MAX;

const searched = new RowKey();

/**
 * The rows of one partition, or the meta records, in one memtable: the latest of each key. A key keeps the position at
 * which it was added. New keys are sorted on demand, or when there are many.
 *
 * They are in sorted runs, each more than twice as long as the next one up to a limit (logarithmic method). So a key moves about
 * log2(n) times in all, however many scans come between n insertions. In a single run every scan would move all keys.
 */
export class RowList {
  private readonly addresses: RowAddress[] = [];
  private runs: readonly Run[] = [];
  /** The positions below this one are in the runs. */
  private sorted = 0;

  constructor(private readonly table: RowTable) {}

  /** Also the position of the next new key. */
  get length(): number {
    return this.addresses.length;
  }

  set(position: number, row: Row): void {
    this.addresses[position] = row.address;
    if (this.length - this.sorted === UNSORTED_MAX) this.sort();
  }

  at(position: number): Row {
    return this.table.at(this.addresses[position] ?? 0);
  }

  /** In the order in which their keys were added. */
  *all(): Generator<Row, void> {
    for (const address of this.addresses) yield this.table.at(address);
  }

  /** The rows after the key `after`, or all, as of now: without keys that are added during the iteration. */
  *after(after: string | undefined, order = ASCENDING): Generator<Row, void> {
    const step = order.isReverse ? -1 : 1;
    // The cursor with the next row is the last one.
    const cursors: Cursor[] = [];
    const insert = (cursor: Cursor): void => {
      const place = bisect(cursors.length, (i) => step * (cursors[i] ?? cursor).row.compare(cursor.row) > 0);
      cursors.push(cursor);
      for (let i = cursors.length - 1; i > place; i--) cursors[i] = cursors[i - 1] ?? cursor;
      cursors[place] = cursor;
    };
    for (const run of this.sort()) {
      const at = this.firstAfter(run, after, order);
      const row = this.rowIn(run, at);
      if (row !== undefined) insert({ run, at, row });
    }
    for (let cursor = cursors.pop(); cursor !== undefined; cursor = cursors.pop()) {
      yield cursor.row;
      cursor.at += step;
      const row = this.rowIn(cursor.run, cursor.at);
      if (row === undefined) continue;
      cursor.row = row;
      insert(cursor);
    }
  }

  /** Sorts the keys that are new since the last call. */
  private sort(): readonly Run[] {
    if (this.sorted === this.length) return this.runs;
    const kept = [...this.runs];
    let last: Row[] = [];
    while (this.sorted < this.length) last.push(this.at(this.sorted++));
    for (const row of last) row.preload();
    last.sort(compareRows);
    for (let run = kept.at(-1); run !== undefined && shouldMerge(run, last); run = kept.at(-1)) {
      kept.pop();
      // TimSort detects the two runs and merges them: two comparisons for each key.
      last = [...run.map((position) => this.at(position)), ...last].sort(compareRows);
    }
    this.runs = [...kept, last.map(({ position }) => position)];
    return this.runs;
  }

  private rowIn(run: Run, at: number): Row | undefined {
    return at >= 0 && at < run.length ? this.at(run[at] ?? 0) : undefined;
  }

  /** The index at which a scan continues after the key. It is outside the run if no key is left. */
  private firstAfter(run: Run, after: string | undefined, { isReverse }: KeyOrder): number {
    if (after === undefined) return isReverse ? run.length - 1 : 0;
    const key = searched.of(undefined, after);
    const compared = (at: number): number => this.at(run[at] ?? 0).compareWith(key);
    return isReverse ? bisect(run.length, (at) => compared(at) < 0) - 1 : bisect(run.length, (at) => compared(at) <= 0);
  }
}

const shouldMerge = (run: Run, next: readonly Row[]): boolean =>
  run.length <= 2 * next.length && run.length + next.length <= RUN_LENGTH_MAX;

const compareRows = (a: Row, b: Row): number => a.compare(b);
