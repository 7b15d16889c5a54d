import { beforeEach, expect, it } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { memoryLogger, seededRandom } from '../../../test/support/rpc-ports.ts';
import { ByteWriter } from '../../core/bytes.ts';
import { type NodeId, nodeId } from '../../core/ids.ts';
import type { TransportReceiver } from '../contracts/ports.ts';
import { Calls } from './calls.ts';
import { defineMethod } from './method.ts';

const [A, B] = [nodeId('a'), nodeId('b')];
const BEGINS = defineMethod('begins', 1, { hasDeadline: true });
const MERGES = defineMethod('merges', 2);
const NOTE = defineMethod('note', 3);

/** A node with a clock of its own. Its messages wait in a socket until the test delivers them. */
async function node(seed: number) {
  const clock = new ManualClock();
  const sent: Buffer[] = [];
  const begun: string[] = [];
  let receiver: TransportReceiver | undefined;
  const transport = {
    start: async (its: TransportReceiver) => {
      receiver = its;
    },
    ...{ setClusterIdentity() {}, requireProtocol() {}, setPeers() {} },
    ...{ identify: async () => undefined, stop: async () => {} },
    send(_to: NodeId, message: Uint8Array) {
      sent.push(Buffer.from(message));
      return 'sent' as const;
    },
  };
  const calls = new Calls({ transport, clock, random: seededRandom(seed), logger: memoryLogger() });
  calls.serve(BEGINS, (_body, request) => void begun.push(`begun, to end at ${request.deadlineMs}`));
  calls.serve(MERGES, () => void begun.push('merged'));
  calls.listen(NOTE, () => void begun.push('noted'));
  await calls.start();
  const take = (from: NodeId, messages: Buffer[]): void => {
    for (const message of messages.splice(0)) receiver?.received(from, message);
  };
  return { clock, sent, pendingWrites: begun, calls, take, connected: (peer: NodeId) => receiver?.connected(peer) };
}

type TestNode = Awaited<ReturnType<typeof node>>;
let a: TestNode;
let b: TestNode;

/** The clock of `b` is 5 s ahead, and `a` knows it. */
beforeEach(async () => {
  [a, b] = [await node(1), await node(2)];
  b.clock.advance(5000);
  a.calls.times.heard(B, 5000, 0);
});

function pass(ms: number): void {
  a.clock.advance(ms);
  b.clock.advance(ms);
}

it('what must not be begun late is begun until its deadline on the clock of its sender, and not after it', () => {
  a.calls.call(B, BEGINS, Buffer.of(), 1000, () => {});
  pass(999);
  b.take(A, a.sent);
  expect(b.pendingWrites).toEqual(['begun, to end at 6000']);
  a.calls.call(B, BEGINS, Buffer.of(), 1000, () => {});
  pass(1000);
  b.take(A, a.sent);
  expect(b.pendingWrites).toHaveLength(1);
  expect(b.calls.stats().expired).toBe(1);
});

it('so are notices that have a time', () => {
  a.calls.notify(B, NOTE, Buffer.of(), 300);
  b.take(A, a.sent);
  a.calls.notify(B, NOTE, Buffer.of(), 300);
  pass(300);
  b.take(A, a.sent);
  expect(b.pendingWrites).toEqual(['noted']);
});

it('all else is taken in however late: it only merges', () => {
  a.calls.call(B, MERGES, Buffer.of(), 1000, () => {});
  a.calls.notify(B, NOTE, Buffer.of());
  pass(60_000);
  b.take(A, a.sent);
  expect(b.pendingWrites).toEqual(['merged', 'noted']);
});

it('a peer that has not told its time is spoken to as before', () => {
  const callAfter = (prepare: () => void): number => {
    prepare();
    a.calls.call(B, BEGINS, Buffer.of(), 1000, () => {});
    return a.sent.splice(0)[0]?.length ?? 0;
  };
  const known = callAfter(() => {});
  expect(callAfter(() => a.connected(B))).toBe(known - 1 - new ByteWriter().varint(6000).view().length);
});

it('a deadline within a deadline is malformed', () => {
  const due = new ByteWriter().varint(0).u8(4).varint(1e6).u8(4).varint(1e6).u8(0).u8(NOTE.id).copy();
  b.take(A, [Buffer.from(due)]);
  expect([b.pendingWrites, b.calls.stats().malformed]).toEqual([[], 1]);
});
