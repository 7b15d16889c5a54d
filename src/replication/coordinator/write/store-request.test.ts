import fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  address,
  bytes,
  dot,
  dots,
  encoded,
  isSound,
  SOME_KEY,
  text,
  withTrailingByte,
} from '../../../../test/support/message-forms.ts';
import { ByteReader, DecodeError } from '../../../core/bytes.ts';
import { dotSetOf } from '../../../core/causality/dot-set.ts';
import { timestampAt } from '../../../core/causality/timestamp.ts';
import type { Operation, Step } from '../../../core/crdt/operation.ts';
import type { SumState } from '../../../core/crdt/sum-states.ts';
import { DELETE } from '../../../core/key-change.ts';
import { EncodedReceipt } from '../../../core/versions/receipt.ts';
import { CRDT_TYPES } from '../../../core/versions/version.ts';
import type { ForwardedWrite } from '../../replica/writes/client-write.ts';
import { readForwardedWrite, writeForwardedWrite } from './store-message.ts';

const anyTimestamp = fc.nat().map((ms) => timestampAt(ms));
const sumState: fc.Arbitrary<SumState> = fc
  .record({ field: fc.nat(), dot, more: fc.nat(), total: fc.maxSafeInteger() })
  .map(({ field, dot: { actor, counter }, more, total }) => ({
    ...{ field, actor, since: counter, upTo: counter + more },
    total: total === 0 ? 0 : total,
  }));
const step: fc.Arbitrary<Step> = fc.oneof(
  fc.record({ kind: fc.constant('increment' as const), field: text, by: fc.integer() }),
  fc.record({ kind: fc.constant('add' as const), field: text, member: text }),
  fc.record({ kind: fc.constant('remove' as const), field: text, member: fc.option(text, { nil: undefined }) }),
  fc.record({ kind: fc.constant('assign' as const), field: text, json: text }),
);
const operation: fc.Arbitrary<Operation> = fc.record({
  type: fc.constantFrom(...CRDT_TYPES),
  steps: fc.array(step, { maxLength: 3 }),
});
const forwarded: fc.Arbitrary<ForwardedWrite> = fc
  .record({
    address,
    ...{ w: fc.nat(9), pw: fc.nat(9), sloppy: fc.boolean(), returnValue: fc.boolean() },
    context: fc.option(dots.map(dotSetOf), { nil: undefined }),
    change: fc.oneof(
      fc.constant(DELETE),
      fc.record({
        kind: fc.constant('put' as const),
        ...{ value: bytes, contentType: text, meta: fc.array(fc.tuple(text, text), { maxLength: 3 }) },
      }),
      fc.record({ kind: fc.constant('operate' as const), operation }),
    ),
    facts: fc.option(
      fc
        .record({
          receipts: fc.array(
            fc.record({ idempotencyKey: text, tag: fc.nat(), dot, timestamp: anyTimestamp }).map(EncodedReceipt.of),
            {
              maxLength: 2,
            },
          ),
          sums: fc.array(sumState, { maxLength: 3 }),
        })
        .filter(({ receipts, sums }) => receipts.length + sums.length > 0),
      { nil: undefined },
    ),
  })
  .map(({ address, facts, ...rest }) => ({ ...address, ...rest, ...facts }));

isSound('a forwarded write', { value: forwarded, write: writeForwardedWrite, read: readForwardedWrite });

it('rejects bytes after a forwarded write, and flags that this release does not know', () => {
  const write = { ...SOME_KEY, w: 1, pw: 0, sloppy: true, returnValue: false, context: undefined, change: DELETE };
  const message = encoded({ write: writeForwardedWrite }, write);
  expect(() => readForwardedWrite(withTrailingByte(message))).toThrow(DecodeError);
  expect(() => readForwardedWrite(new ByteReader(message.with(-1, 16)))).toThrow(DecodeError);
});
