import type { MetaPage } from '../platform/contracts/ports.ts';
import type { Memtable } from './memtable.ts';
import { type KeyedEntry, mergeSorted, NO_ENTRIES } from './merge-sorted.ts';
import type { Row } from './rows/row.ts';
import type { RowKey } from './rows/row-key.ts';
import { type CheckedTable, keyAfter, metaBounds, metaKeyText, metaStateKey } from './state/state-format.ts';

/** A scan passes each record that was deleted since the last checkpoint, and a sweep deletes tens of thousands. */
const DELETED_PER_PAGE_MAX = 512;

interface Memtables {
  readonly active: Memtable;
  readonly frozen: Memtable | undefined;
}

/** Reads the meta records: those in the memtables over those in the state table. */
export class MetaRecords {
  constructor(
    private readonly table: CheckedTable,
    private readonly memtables: Memtables,
    private readonly rowKey: RowKey,
  ) {}

  get(key: string): Uint8Array | undefined {
    const { active, frozen } = this.memtables;
    const rowKey = this.rowKey.of(undefined, key);
    const recent = active.findMeta(rowKey) ?? frozen?.findMeta(rowKey);
    return recent === undefined ? this.table.get(metaStateKey(key), `record ${key}`) : recent.value;
  }

  visit(prefix: string, visit: (key: string, value: Uint8Array | undefined) => void): void {
    const recent = this.recent(prefix);
    for (const [key, value] of recent) if (value !== undefined) visit(key, value);
    for (const { key, value } of this.table.range(metaBounds(prefix), `records ${prefix}*`)) {
      const name = metaKeyText(key);
      if (!recent.has(name)) visit(name, value);
    }
  }

  /** As `Store.metaAfter`. It reads nothing beyond the records that it returns. */
  after(prefix: string, after: string, limit: number): MetaPage {
    const keys: string[] = [];
    let deleted = 0;
    const recent = this.memtables.active.metaAfter(after);
    const older = this.memtables.frozen?.metaAfter(after) ?? NO_ENTRIES;
    for (const { key, entry } of mergeSorted(recent, mergeSorted(older, this.stored(prefix, after)))) {
      if (!key.startsWith(prefix)) break;
      if (entry.isRemoved) deleted++;
      else keys.push(key);
      if (keys.length === limit || deleted === DELETED_PER_PAGE_MAX) return { keys, resumeAfter: key };
    }
    return { keys, resumeAfter: undefined };
  }

  private *stored(prefix: string, after: string): Generator<KeyedEntry<string>, void> {
    const [, end] = metaBounds(prefix);
    for (const { key, value } of this.table.range([keyAfter(metaStateKey(after)), end], `records ${prefix}*`))
      yield { key: metaKeyText(key), entry: { isRemoved: false, value, region: 'values' } };
  }

  /** A removed record has no value. */
  private recent(prefix: string): ReadonlyMap<string, Row['value']> {
    const { active, frozen } = this.memtables;
    const start = this.rowKey.of(undefined, prefix);
    const recent = new Map<string, Row['value']>();
    for (const memtable of [frozen, active])
      for (const row of memtable?.meta.all() ?? []) if (row.startsWith(start)) recent.set(row.text, row.value);
    return recent;
  }
}
