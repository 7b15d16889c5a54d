/**
 * Release 0.14.0 has no blocks. Until folder format 10 begins, they are translated into its messages, and back. The
 * replies are the same in both releases.
 *
 *     replicate = epoch | partition | key | flags u8 | delta clock? | dots | container
 *     hint      = epoch | target | replicate
 *
 * In a batch, each of these has its length in front.
 */

import { ByteReader, ByteWriter, DecodeError } from '../../core/bytes.ts';
import { readContainer, writeContainer } from '../../core/causality/container.ts';
import { readDotSet, writeDotSet } from '../../core/causality/dot-set.ts';
import { memberNumber } from '../../core/ids.ts';
import { requestsOf } from '../../platform/rpc/batch-handler.ts';
import type { Translator } from '../../platform/rpc/calls.ts';
import type { Method } from '../../platform/rpc/method.ts';
import { KEEP_HINT } from '../replica/hints/hint-messages.ts';
import { readBlock, readDots, writeBlock, writeDots } from '../replica/messages/block.ts';
import { readAddress, writeAddress } from '../replica/messages/key-address.ts';
import { REPLICATE } from '../replica/messages/replicate.ts';
import type { ReplicateRequest } from '../replica/writes/replicated-write.ts';

const FIRST_WITH_BLOCKS = 10;

const IS_HINT_DELIVERY = 1;
const IS_WRITE_BACK = 2;
const HAS_DELTA_CLOCK = 16;
const CAN_WAIT = 32;

const isHint = (method: Method): boolean => method === KEEP_HINT || method === KEEP_HINT.batch;
const isBatch = (method: Method): boolean => method === REPLICATE.batch || method === KEEP_HINT.batch;

const out = new ByteWriter();

export const SINGLE_WRITES: Translator = {
  concerns: (method, format) => format < FIRST_WITH_BLOCKS && method.hasBlocks,

  outgoing(method, block) {
    out.reset();
    for (const write of readBlock(new ByteReader(block))) {
      const start = isBatch(method) ? out.beginBytes() : undefined;
      writeSingle(out, write);
      if (start !== undefined) out.endBytes(start);
    }
    return out.view();
  },

  incoming(method, body) {
    const writes = (isBatch(method) ? requestsOf(body) : [body]).map((one) => readSingle(one, isHint(method)));
    writeBlock(out.reset(), writes);
    return new ByteReader(out.copy());
  },
};

function writeSingle(out: ByteWriter, write: ReplicateRequest): void {
  const { epoch, target, deltaClock } = write;
  if (target !== undefined) out.varint(epoch).varint(target);
  writeAddress(out, write);
  out.u8(
    (write.isHintDelivery === true ? IS_HINT_DELIVERY : 0) |
      (write.writeBack === true ? IS_WRITE_BACK : 0) |
      (write.canWait === true ? CAN_WAIT : 0) |
      (deltaClock === undefined ? 0 : HAS_DELTA_CLOCK),
  );
  if (deltaClock !== undefined) writeDotSet(out, deltaClock);
  writeDots(out, write.dots);
  writeContainer(out, write.container);
}

function readSingle(source: ByteReader, hasTarget: boolean): ReplicateRequest {
  if (hasTarget) source.varint();
  const target = hasTarget ? memberNumber(source.varint()) : undefined;
  const { epoch, partition, key } = readAddress(source);
  const flags = source.u8();
  if ((flags & ~(IS_HINT_DELIVERY | IS_WRITE_BACK | HAS_DELTA_CLOCK | CAN_WAIT)) !== 0)
    throw new DecodeError('an unknown flag');
  const deltaClock = (flags & HAS_DELTA_CLOCK) === 0 ? undefined : readDotSet(source);
  const dots = readDots(source);
  const container = readContainer(source);
  source.end();
  const isHintDelivery = (flags & IS_HINT_DELIVERY) !== 0;
  const [writeBack, canWait] = [(flags & IS_WRITE_BACK) !== 0, (flags & CAN_WAIT) !== 0];
  return { epoch, partition, key, dots, container, deltaClock, target, isHintDelivery, writeBack, canWait };
}
