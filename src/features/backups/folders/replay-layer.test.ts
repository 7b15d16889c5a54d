import { expect, it } from 'vitest';
import { MemoryStateTable } from '../../../../test/support/memory-devices.ts';
import { actorOf } from '../../../core/causality/dot.ts';
import { dotSetOf } from '../../../core/causality/dot-set.ts';
import { hintedWrites } from '../../../core/causality/hinted-writes.ts';
import { logIndex, memberNumber, objectKey, partition } from '../../../core/ids.ts';
import { loadHashes } from '../../../platform/system/hash.ts';
import { decodeHint, deltaKey, encodeHint, hintKey } from '../../../replication/replica/hints/hint-format.ts';
import { BackupReader } from '../backup-reader.ts';
import { BackupTable } from '../backup-table.ts';
import { layered } from './layered-entries.ts';
import { ReplayLayer } from './replay-layer.ts';

function hintOf(counter: number): Uint8Array {
  const dot = { actor: actorOf(memberNumber(1), logIndex(1)), counter };
  const writes = hintedWrites({ siblings: [{ dot, version: Buffer.of(counter) }], context: dotSetOf([dot]) }, []);
  return Buffer.from(encodeHint({ partition: partition(0), createdMs: 0, kind: 'required', writes }));
}

it('merges the deltas of a hint into the record of the base, and hides a hint that was delivered', async () => {
  const { checksum32 } = await loadHashes();
  const [kept, delivered] = ['kept', 'delivered'].map((key) => hintKey(memberNumber(2), objectKey('b', key))) as [
    string,
    string,
  ];
  const [base, upper] = [new MemoryStateTable(), new MemoryStateTable()];
  const table = new BackupTable(base, checksum32);
  table.putMeta([kept, delivered].map((key) => ({ key, value: hintOf(1) })));
  await table.flush();
  const lower = BackupReader.ofTable(base, checksum32);
  const layer = ReplayLayer.over(lower, upper, checksum32);
  layer.take({ kind: 'meta', changes: [kept, delivered].map((key) => ({ key: deltaKey(key, 1), value: hintOf(2) })) });
  layer.take({ kind: 'meta', changes: [delivered, deltaKey(delivered, 1)].map((key) => ({ key, value: undefined })) });
  await layer.finish();
  const moment = new BackupReader(
    layered(BackupReader.ofTable(upper, checksum32).stored, lower.stored),
    checksum32,
    '',
  );
  const { siblings } = decodeHint(moment.meta(kept) ?? Buffer.alloc(0)).writes.container;
  expect(siblings.map(({ dot }) => dot.counter)).toEqual([1, 2]);
  expect([moment.meta(delivered), [...moment.entries()].flat().length]).toEqual([undefined, 1]);
});
