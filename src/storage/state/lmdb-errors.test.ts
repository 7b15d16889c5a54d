import { expect, it } from 'vitest';
import { explained } from './lmdb-state-table.ts';

const BAD_TXN = 'MDB_BAD_TXN: Transaction must abort, has a child, or is invalid';

it('takes a failed commit for damage, except when LMDB has only missed a record of its free list', () => {
  expect(explained(new Error(BAD_TXN))).toMatchObject({
    code: 'storage-failed',
    message: expect.stringMatching(/is damaged/),
  });
  const falseAlarm = new Error(`${BAD_TXN}: reserved freelist had a data entry with zero-size, last id 1`);
  expect(String(explained(falseAlarm))).toMatch(/keep the data folder/);
});
