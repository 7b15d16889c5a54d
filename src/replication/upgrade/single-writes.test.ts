import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { dot, dots } from '../../../test/support/causality.ts';
import { block, encoded } from '../../../test/support/message-forms.ts';
import { ByteReader } from '../../core/bytes.ts';
import { epoch, memberNumber, objectKey, partition } from '../../core/ids.ts';
import type { Method } from '../../platform/rpc/method.ts';
import { KEEP_HINT } from '../replica/hints/hint-messages.ts';
import { readBlock, writeBlock } from '../replica/messages/block.ts';
import { READ_SUMMARY } from '../replica/messages/key-summaries.ts';
import { REPLICATE } from '../replica/messages/replicate.ts';
import type { ReplicateRequest } from '../replica/writes/replicated-write.ts';
import { SINGLE_WRITES } from './single-writes.ts';

const sent = (method: Method, writes: readonly ReplicateRequest[]): Buffer =>
  Buffer.from(SINGLE_WRITES.outgoing(method, encoded({ write: writeBlock }, writes)));
const received = (method: Method, body: Uint8Array) => readBlock(SINGLE_WRITES.incoming(method, new ByteReader(body)));

describe('a block, before folder format 10', () => {
  const context = dots('2.1.1', '2.1.2', '2.1.3', '2.1.4', '2.1.5');
  const siblings = [{ dot: dot('2.1.5'), version: Buffer.from('value') }];
  const address = { epoch: epoch(7), partition: partition(3), key: objectKey('b', 'k') };
  const write = { ...address, dots: [dot('2.1.5')], container: { siblings, context } };
  const withAllFlags = { ...write, isHintDelivery: true, writeBack: true, canWait: true, deltaClock: context };

  it.each([
    ['a write', REPLICATE, write, '07030362006b00010201050102010304010201050576616c7565'],
    [
      'a write with all flags',
      REPLICATE,
      withAllFlags,
      '07030362006b330102010304010201050102010304010201050576616c7565',
    ],
    [
      'a hint',
      KEEP_HINT,
      { ...write, target: memberNumber(4) },
      '070407030362006b00010201050102010304010201050576616c7565',
    ],
  ])('has the bytes that 0.14.0 sends for %s', (_, method, one, hex) => {
    expect(sent(method, [one]).toString('hex')).toBe(hex);
    expect(received(method, Buffer.from(hex, 'hex'))).toMatchObject([one]);
  });

  it.each([
    [REPLICATE, undefined],
    [KEEP_HINT, memberNumber(4)],
  ])('arrives as it was sent, in a batch of $name', (method, target) => {
    const { batch = method } = method;
    fc.assert(
      fc.property(block, (some) => {
        const writes = some.map((one) => ({ ...one, target }));
        expect(received(batch, sent(batch, writes))).toEqual(writes);
      }),
    );
  });

  it('is all that is translated', () => {
    const concerns = [REPLICATE, READ_SUMMARY].map((method) => [9, 10].map((n) => SINGLE_WRITES.concerns(method, n)));
    expect(concerns).toEqual([
      [true, false],
      [false, false],
    ]);
  });
});
