import { expect, it } from 'vitest';
import { actor } from '../../../../test/support/causality.ts';
import { timestampAt } from '../../../core/causality/timestamp.ts';
import { RECEIPTS_MS } from '../../../core/idempotency/receipt-quotas.ts';
import { objectKey } from '../../../core/ids.ts';
import { EncodedReceipt } from '../../../core/versions/receipt.ts';
import { encodeVersion, NO_CONTENT } from '../../../core/versions/version.ts';
import { ReceiptTable } from './receipt-table.ts';

const KEY = objectKey('b', 'k');

function tableWith(rowsMax: number) {
  const time = { ms: RECEIPTS_MS + 100 };
  const texts: string[] = [];
  const fingerprint = (text: string) => (texts.includes(text) ? texts.indexOf(text) : texts.push(text) - 1);
  const deps = { clock: { monotonicMs: () => time.ms }, nowMs: () => time.ms, currentView: () => undefined };
  return { time, table: new ReceiptTable({ ...deps, versions: { fingerprint } }, rowsMax) };
}

function written(counter: number, atMs: number) {
  const [dot, timestamp] = [{ actor: actor(1), counter }, timestampAt(atMs)];
  const receipts = [EncodedReceipt.of({ idempotencyKey: `write ${counter}`, tag: counter, dot, timestamp })];
  const version = encodeVersion({ ...NO_CONTENT, timestamp, expiresMs: undefined, isTombstone: false, receipts });
  return { dot, version };
}

it('has every receipt since the time that it names, and no more than its limit', () => {
  const { time, table } = tableWith(5);
  const startMs = time.ms;
  for (let last = 1; last <= 12; last++) {
    time.ms++;
    table.note(KEY, [written(last, time.ms)], []);
    const found = Array.from({ length: last }, (_, i) => table.find(KEY, `write ${i + 1}`)?.tag).filter(Boolean);
    const forgotten = Math.max(0, last - 5);
    expect(found).toEqual(Array.from({ length: last - forgotten }, (_, i) => forgotten + i + 1));
    expect(table.completeSinceMs).toBe(startMs + forgotten);
  }
});

it('spends no row on a sibling that the key had, or on an old one', () => {
  const { time, table } = tableWith(1);
  const [first, second] = [written(1, time.ms), written(2, time.ms)];
  table.note(KEY, [first], []);
  table.note(KEY, [second, written(3, 0)], [second]);
  expect(table.find(KEY, 'write 1')).toEqual({ dot: first.dot, tag: 1 });
});

it('forgets a name after ten minutes, so that it can be used again', () => {
  const { time, table } = tableWith(5);
  table.note(KEY, [written(1, time.ms)], []);
  time.ms += RECEIPTS_MS + 1;
  expect([table.find(KEY, 'write 1'), table.completeSinceMs]).toEqual([undefined, time.ms - RECEIPTS_MS]);
  table.note(KEY, [written(1, time.ms)], []);
  expect(table.find(KEY, 'write 1')?.tag).toBe(1);
});
