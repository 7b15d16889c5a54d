import { expect, it } from 'vitest';
import { actor } from '../../../../test/support/causality.ts';
import { asBefore050 } from '../../../../test/support/legacy-receipts.ts';
import { ballot, put, versionBy } from '../../../../test/support/paxos.ts';
import { ByteWriter } from '../../../core/bytes.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { timestampAt } from '../../../core/causality/timestamp.ts';
import { objectKey } from '../../../core/ids.ts';
import { receiptCountIn } from '../../../core/versions/encoded-version.ts';
import { KeyHistories } from './key-histories.ts';

const [first, second] = [objectKey('b', 'first'), objectKey('b', 'second')];

it('remembers the writes of a limited number, the latest of all keys', () => {
  const histories = new KeyHistories(100);
  let current: Sibling | undefined;
  const write = (key: typeof first, i: number) => {
    current = versionBy(put(`w${i}`), ballot(timestampAt(1000 + i)), current);
    histories.onAccepted(key, current);
    return histories.historyOf(key, current);
  };
  for (let i = 0; i < 60; i++) write(first, i);
  expect(write(first, 60).receiptOf('w0')).toBeDefined();
  const before = current;
  current = undefined;
  for (let i = 0; i < 90; i++) write(second, i);
  expect(histories.historyOf(second, current).receiptOf('w0')).toBeDefined();
  const left = histories.historyOf(first, before);
  expect([left.receiptOf('w0'), left.receiptOf('w60')]).toEqual([undefined, expect.anything()]);
  for (let i = 90; i < 300; i++) write(second, i);
  expect(histories.historyOf(second, current).size).toBeLessThanOrEqual(100);
});

/** `count` writes of a key, one after the other. */
function versionsOf(count: number): readonly Sibling[] {
  const versions: Sibling[] = [];
  for (let i = 0; i < count; i++)
    versions.push(versionBy(put(`w${i}`), ballot(timestampAt(1000 + i)), versions.at(-1)));
  return versions;
}

it('has room for new keys, however many others were asked about', () => {
  const histories = new KeyHistories(100);
  const [version] = versionsOf(12).slice(-1);
  for (let i = 0; i < 500; i++) histories.historyOf(objectKey('b', `k${i}`), version).receiptOf('w11');
  for (const version of versionsOf(30)) histories.onAccepted(first, version);
  expect(histories.historyOf(first, versionsOf(30).at(-1)).receiptOf('w15')).toBeDefined();
});

it.each(['accepts', 'proposes'])('keeps the writes of a key in constant use, while it %s one of many others', (how) => {
  const histories = new KeyHistories(1000);
  const versions = versionsOf(60);
  for (let i = 0; i < 500; i++) {
    if (i % 10 === 0) histories.onAccepted(first, versions[9 + i / 10]);
    if (how === 'proposes') histories.historyOf(objectKey('b', `cold${i}`), versions[10]);
    histories.onAccepted(objectKey('b', `cold${i}`), versions[11]);
  }
  expect(histories.historyOf(first, versions[58]).receiptOf('w9')).toBeDefined();
});

it('takes no longer for a malformed version than for others', () => {
  const version = new ByteWriter()
    .u8(2)
    .u8(20)
    .varint(5)
    .varint(5)
    .varint(2 ** 50)
    .copy();
  expect(receiptCountIn(version)).toBeLessThanOrEqual(version.length);
  new KeyHistories().onAccepted(first, { dot: { actor: actor(1), counter: 1 }, version });
});

it('knows the writes that have led to versions of an earlier release, too', () => {
  const histories = new KeyHistories();
  const versions = versionsOf(20).map(({ dot, version }) => ({ dot, version: asBefore050(version) }));
  for (const version of versions) histories.onAccepted(first, version);
  expect(histories.historyOf(first, versions.at(-1)).receiptOf('w8')).toBeDefined();
});
