import { expect, it } from 'vitest';
import { key } from '../../../test/support/storage.ts';
import { ByteWriter, DecodeError } from '../../core/bytes.ts';
import { recordsOf } from './log-format.ts';

it('a record of a kind that this build does not write is an error, and never taken for a removed object', () => {
  const records = (kind: number) => {
    const body = new ByteWriter().u8(kind).varint(1).string(key('a')).varint(0).copy();
    return recordsOf({ first: 1, count: 1, flushed: 0, body, end: 0 });
  };
  expect(records(2)).toMatchObject([{ kind: 'object', key: key('a'), object: undefined }]);
  expect(() => records(5)).toThrow(DecodeError);
});
