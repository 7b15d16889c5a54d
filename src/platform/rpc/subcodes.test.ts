import { expect, it } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { MemoryNetwork, peersInMemory } from '../../../test/support/memory-network.ts';
import { memoryLogger, seededRandom } from '../../../test/support/rpc-ports.ts';
import { ByteReader, ByteWriter } from '../../core/bytes.ts';
import { type NodeId, nodeId } from '../../core/ids.ts';
import { CallBatcher } from './call-batcher.ts';
import { type CallOutcome, Calls } from './calls.ts';
import { readError } from './envelope.ts';
import { defineMethod } from './method.ts';
import { notApplied, Rejection } from './transport/rejection.ts';

const [A, B] = [nodeId('a'), nodeId('b')];
const FAILS = defineMethod('fails', 1, { batchId: 2 });
const STALE = new Rejection('not-ready', 'any words', {}, { subcode: 'stale-timestamp' });

it('a subcode reaches the caller, alone and in a batch', async () => {
  const clock = new ManualClock();
  const network = new MemoryNetwork(clock);
  const start = async (node: NodeId) => {
    const transport = network.transport(node);
    const calls = new Calls({ transport, clock, random: seededRandom(1), logger: memoryLogger() });
    await calls.start();
    transport.setPeers(peersInMemory(A, B));
    return calls;
  };
  const batcher = new CallBatcher(await start(A), FAILS);
  (await start(B)).serve(FAILS, () => {
    throw notApplied(STALE);
  });
  clock.advance(0);
  const seen: CallOutcome[] = [];
  for (const way of ['callAlone', 'call', 'call'] as const) batcher[way](B, Buffer.of(1), 100, (one) => seen.push(one));
  batcher.sendAll();
  clock.advance(10);
  expect(seen).toEqual(
    Array(3).fill({ kind: 'refused', code: 'not-ready', subcode: 'stale-timestamp', message: 'any words' }),
  );
});

it('a subcode of a later release counts as none', () => {
  const later = new ByteWriter().string('not-ready').string('words').string('unheard-of').copy();
  expect(readError(new ByteReader(later))).toEqual({ code: 'not-ready', message: 'words', subcode: undefined });
});
