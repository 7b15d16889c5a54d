import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { checksum32, key, p1, p2 } from '../../../test/support/storage.ts';
import { compareKeys, partition } from '../../core/ids.ts';
import { DESCENDING } from '../../core/key-order.ts';
import { NO_FOOTPRINT } from '../memtable.ts';
import { metaStateKey, objectStateKey, tombstoneStateKey, withChecksum } from '../state/state-format.ts';
import { INLINE_BYTES_MAX, SLAB_BYTES_MAX, type Slab } from './row.ts';
import { RowKey } from './row-key.ts';
import { RowList } from './row-list.ts';
import { RowTable } from './row-table.ts';

const anyText = fc.oneof(
  fc.string({ unit: fc.constantFrom('a', 'b', '\0'), maxLength: 6 }),
  fc.string({ unit: 'binary', maxLength: 3 }),
  fc.string({ minLength: 45, maxLength: 400 }),
);
const NO_VALUE = new Uint8Array(0);

describe('a table of rows', () => {
  const anyStep = fc.record({
    text: fc.nat(7),
    at: fc.constantFrom(p1, p2),
    value: fc.uint8Array({ maxLength: 200 }),
    dropsSlab: fc.nat(4).map((n) => n === 0),
  });

  it('finds the latest row of each key until its slab is dropped, even if all hashes are equal', () => {
    const anyTexts = fc.array(anyText, { minLength: 8, maxLength: 8 });
    fc.assert(
      fc.property(
        anyTexts,
        fc.array(anyStep, { maxLength: 60, size: 'max' }),
        fc.boolean(),
        (texts, steps, collide) => {
          const [table, rowKey] = [new RowTable(300), new RowKey(7)];
          const keyOf = (at: typeof p1, text: string): RowKey =>
            collide ? Object.assign(rowKey.of(at, text), { hash: at }) : rowKey.of(at, text);
          const model = new Map<string, { readonly value: Buffer; readonly slab: Slab }>();
          const slabs: Slab[] = [];
          for (const { text: which, at, value, dropsSlab } of steps) {
            const one = keyOf(at, texts[which] ?? '');
            const slab = table.slabFor(slabs.at(-1), one, value.length);
            if (slab !== slabs.at(-1)) slabs.push(slab);
            table.put(slab, one, table.find(one), 'values', 0, value);
            model.set(`${at}${texts[which]}`, { value: Buffer.from(value), slab });
            const dropped = dropsSlab ? slabs.shift() : undefined;
            if (dropped !== undefined) table.drop(dropped);
          }
          for (const at of [p1, p2])
            for (const text of texts) {
              const kept = model.get(`${at}${text}`);
              expect(table.find(keyOf(at, text))?.value).toEqual(
                kept && slabs.includes(kept.slab) ? kept.value : undefined,
              );
            }
        },
      ),
    );
  });

  it('has the bytes that the state table stores', () => {
    const anyValue = fc.oneof(fc.uint8Array(), fc.constant(new Uint8Array(INLINE_BYTES_MAX).fill(1)));
    fc.assert(
      fc.property(anyText.map(key), fc.nat(1023).map(partition), anyValue, (text, at, value) => {
        const table = new RowTable(SLAB_BYTES_MAX);
        const slab = table.slabFor(undefined, new RowKey(), 0);
        const rows = [
          [slab.append(new RowKey().of(at, text), 'values', 0, value), objectStateKey(at, text)],
          [slab.append(new RowKey().of(at, text), 'tombstones', 0, value), tombstoneStateKey(at, text)],
          [slab.append(new RowKey().of(undefined, text), 'values', 0, value), metaStateKey(text)],
        ] as const;
        for (const [row, stateKey] of rows) {
          const checked = row.checkedValue(checksum32) ?? NO_VALUE;
          expect(Buffer.compare(checked, withChecksum(stateKey, value, checksum32))).toBe(0);
          expect([row.stateKey, row.text]).toEqual([stateKey, text]);
        }
      }),
    );
  });
});

describe('a list of rows', () => {
  function emptyList() {
    const table = new RowTable(SLAB_BYTES_MAX);
    const list = new RowList(table);
    let slab: Slab | undefined;
    const put = (text: string): void => {
      const rowKey = new RowKey().of(p1, text);
      const before = table.find(rowKey);
      const position = before?.position ?? list.length;
      slab = table.slabFor(slab, rowKey, 0);
      const row = table.put(slab, rowKey, before, 'values', 0, NO_VALUE);
      row.setChange(1, position, NO_FOOTPRINT);
      list.set(position, row);
    };
    return { list, put };
  }
  const textsOf = (rows: Iterable<{ readonly text: string }>): string[] => Array.from(rows, ({ text }) => text);

  it('has the keys that it has at each question, in byte order or its reverse', () => {
    const anySteps = fc.array(
      fc.record({ added: fc.array(anyText, { maxLength: 20 }), after: fc.option(anyText, { nil: undefined }) }),
      { maxLength: 8 },
    );
    fc.assert(
      fc.property(anySteps, (steps) => {
        const { list, put } = emptyList();
        const keys = new Set<string>();
        for (const { added, after } of steps) {
          for (const one of added) {
            put(one);
            keys.add(one);
          }
          const above = [...keys].filter((one) => after === undefined || compareKeys(one, after) > 0);
          expect(textsOf(list.after(after))).toEqual(above.sort(compareKeys));
          const below = [...keys].filter((one) => after === undefined || compareKeys(one, after) < 0);
          expect(textsOf(list.after(after, DESCENDING))).toEqual(below.sort(compareKeys).reverse());
        }
        expect(textsOf(list.all())).toEqual([...keys]);
      }),
    );
  });

  it('is in order even if it is too long for one run', () => {
    const { list, put } = emptyList();
    const keys = Array.from({ length: 40_000 }, (_, i) => `${(i * 7919) % 40_000}`);
    for (const one of keys) put(one);
    expect(textsOf(list.after(undefined)).join()).toBe(keys.sort().join());
  });

  it('has those of the moment of the question, whatever comes while they are taken', () => {
    const { list, put } = emptyList();
    for (const name of ['a', 'c']) put(name);
    const taken: string[] = [];
    for (const { text } of list.after(undefined)) {
      taken.push(text);
      put('b');
      expect([...list.after(undefined)]).toHaveLength(3);
    }
    expect(taken).toEqual(['a', 'c']);
  });
});
