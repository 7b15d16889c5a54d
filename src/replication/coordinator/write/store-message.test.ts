import { describe, expect, it } from 'vitest';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { ByteReader, ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { EMPTY_CONTAINER } from '../../../core/causality/container.ts';
import { actorOf } from '../../../core/causality/dot.ts';
import { dotSetOf } from '../../../core/causality/dot-set.ts';
import { logIndex, memberNumber, nodeId } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import { writeForwardedError } from '../forwarded-messages.ts';
import { readStoreReply, writeApplied } from './store-message.ts';
import type { AppliedWrite } from './write-messages.ts';

const view = new MembershipView(new History(createCommand()).present);
const dot = { actor: actorOf(memberNumber(1), logIndex(5)), counter: 2 };
const outcome: AppliedWrite = {
  dot,
  context: dotSetOf([dot]),
  sums: [],
  container: { siblings: [{ dot, version: Buffer.from('v') }], context: dotSetOf([dot]) },
  durable: 'flush',
  quorum: {
    ...{ required: 2, owners: 2, fallbacks: 0, hedged: 0, epoch: view.epoch },
    timings: [{ node: nodeId('n2'), ms: 1.25 }],
  },
};
const written = (write: (out: ByteWriter) => void): ByteReader => {
  const out = new ByteWriter();
  write(out);
  return new ByteReader(out.copy());
};
function readApplied(source: ByteReader, known: MembershipView): AppliedWrite | undefined {
  const reply = readStoreReply(source, known);
  return reply.kind === 'applied' ? reply.applied : undefined;
}
const failureOf = (source: ByteReader): unknown => {
  try {
    return readApplied(source, view);
  } catch (error) {
    return error;
  }
};

const counted = { ...outcome, sums: [{ field: 7, actor: dot.actor, since: 1, upTo: 2, total: -3 }] };

describe('the outcome of a forwarded write', () => {
  it.each([outcome, counted])('comes back as it was, with the value only when it was asked for', (sent) => {
    const withValue = written((out) => writeApplied(out, view, sent, true));
    expect(readApplied(withValue, view)).toEqual(sent);
    const without = written((out) => writeApplied(out, view, sent, false));
    expect(readApplied(without, view)).toEqual({ ...sent, container: EMPTY_CONTAINER });
  });

  it('comes back as the error that the owner reported, with all its facts', () => {
    const details = { required: 2, acked: ['n1'], failed: [], pending: ['n2'], outcome: 'unknown', epoch: 1 } as const;
    const error = new StoreError('quorum-not-met', '1 of 2', details);
    const back = failureOf(written((out) => writeForwardedError(out, error)));
    expect(back).toBeInstanceOf(StoreError);
    expect(back).toMatchObject({ code: 'quorum-not-met', message: '1 of 2', details });
  });

  it('is a decode error when it is not understood, never a fault of this node', () => {
    const stranger = { ...outcome, quorum: { ...outcome.quorum, timings: [{ node: nodeId('n9'), ms: 1 }] } };
    for (const source of [
      written((out) => out.u8(7)),
      written((out) => out.u8(1)),
      written((out) => out.u8(1).u8(0xc0)),
      written((out) => out.u8(1).u8(0xdb)),
      written((out) => writeApplied(out, view, stranger, false)),
    ]) {
      expect(failureOf(source)).toBeInstanceOf(DecodeError);
    }
  });
});
