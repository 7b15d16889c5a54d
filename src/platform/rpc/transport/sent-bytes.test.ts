import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNetwork, peersInMemory } from '../../../../test/support/memory-network.ts';
import { memoryLogger, seededRandom } from '../../../../test/support/rpc-ports.ts';
import { nodeId } from '../../../core/ids.ts';
import { StoreError } from '../../contracts/errors.ts';
import { Calls } from '../calls.ts';
import type { RequestHandler } from '../incoming.ts';
import { defineMethod, type Method } from '../method.ts';

const A = nodeId('a');
const B = nodeId('b');
const ECHO = defineMethod('echo', 1);
const REJECTS = defineMethod('rejects', 2);
const NOTE = defineMethod('note', 3);
/** A reply has neither method nor time. */
const SHORTER_REPLY_BYTES = 2;
const HEADERS_BYTES_MAX = 40;

async function pair() {
  const clock = new ManualClock();
  const network = new MemoryNetwork(clock);
  const requests = new Map<Method, RequestHandler>([
    [ECHO, (body, request) => request.reply(body.rest())],
    [REJECTS, () => Promise.reject(new StoreError('not-ready', 'not yet'))],
  ]);
  const start = async (seed: number) => {
    const transport = network.transport(seed === 1 ? A : B);
    const [random, logger] = [seededRandom(seed), memoryLogger()];
    const calls = new Calls({ transport, clock, random, logger });
    for (const [method, handler] of requests) calls.serve(method, handler);
    calls.listen(NOTE, () => {});
    await calls.start();
    transport.setPeers(peersInMemory(A, B));
    return calls;
  };
  const [a, b] = [await start(1), await start(2)];
  clock.advance(0);
  return { clock, a, b };
}

const sent = ({ sentBytes }: Calls): readonly number[] =>
  [ECHO, REJECTS, NOTE].map((method) => sentBytes[method.id] ?? 0);

describe('what a node sends', () => {
  it('is counted by method: a question where it is asked, its answer where it is given', async () => {
    const { clock, a, b } = await pair();
    a.call(B, ECHO, new Uint8Array(1000), 100, () => {});
    clock.advance(0);
    const [asked = 0, ...rest] = sent(a);
    expect(asked).toBeGreaterThan(1000);
    expect(asked).toBeLessThan(1000 + HEADERS_BYTES_MAX);
    expect(rest).toEqual([0, 0]);
    expect(sent(b)).toEqual([asked - SHORTER_REPLY_BYTES, 0, 0]);
  });

  it('includes refusals and notices', async () => {
    const { clock, a, b } = await pair();
    await new Promise<void>((resolve) => {
      a.call(B, REJECTS, new Uint8Array(0), 100, () => resolve());
      a.notify(B, NOTE, new Uint8Array(500));
      clock.advance(0);
      setImmediate(() => clock.advance(0));
    });
    expect(sent(a)[2]).toBeGreaterThan(500);
    expect(sent(b)[1]).toBeGreaterThan('not yet'.length);
  });

  it('is not counted where there was nobody to send it to', async () => {
    const { a, b } = await pair();
    await b.stop();
    expect(a.notify(B, NOTE, new Uint8Array(500))).toBe(false);
    expect(sent(a)).toEqual([0, 0, 0]);
  });
});
