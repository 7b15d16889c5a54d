import { expect, it } from 'vitest';
import { encoded, isSound, replicate, SOME_KEY, withTrailingByte } from '../../../../test/support/message-forms.ts';
import { DecodeError } from '../../../core/bytes.ts';
import { readReplicateRequest, writeReplicateRequest } from './replicate.ts';

isSound('a replicate request', { value: replicate, write: writeReplicateRequest, read: readReplicateRequest });

it('rejects bytes after a request', () => {
  const request = { ...SOME_KEY, dots: [], container: { siblings: [], context: [] } };
  const message = encoded({ write: writeReplicateRequest }, request);
  expect(() => readReplicateRequest(withTrailingByte(message))).toThrow(DecodeError);
});
