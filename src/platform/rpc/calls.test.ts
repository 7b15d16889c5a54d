import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { MemoryNetwork, peersInMemory } from '../../../test/support/memory-network.ts';
import { memoryLogger, seededRandom } from '../../../test/support/rpc-ports.ts';
import { ByteWriter, DecodeError } from '../../core/bytes.ts';
import { type NodeId, nodeId } from '../../core/ids.ts';
import { InvariantViolation, invariant } from '../../core/invariant.ts';
import { StoreError } from '../contracts/errors.ts';
import type { Transport, TransportReceiver } from '../contracts/ports.ts';
import { type CallOutcome, Calls, type CallsOptions } from './calls.ts';
import type { IncomingRequest, RequestHandler } from './incoming.ts';
import { defineMethod, type Method } from './method.ts';

const A = nodeId('a');
const B = nodeId('b');
const ECHO = defineMethod('echo', 1);
const NEVER = defineMethod('never', 2);
const LATER = defineMethod('later', 3);
const FAILS = defineMethod('fails', 4);
const NOTE = defineMethod('note', 5);

type Seen = string;

/** Two nodes, `a` and `b`, connected, on a clock that only the test advances. */
async function pair(options: Partial<CallsOptions> & { readonly queueBytesMax?: number } = {}) {
  const clock = new ManualClock();
  const network = new MemoryNetwork(clock, options.queueBytesMax);
  const held: IncomingRequest[] = [];
  const notes: string[] = [];
  const requests = new Map<Method, RequestHandler>([
    [ECHO, (body, request) => request.reply(body.rest())],
    [NEVER, () => {}],
    [LATER, (_body, request) => void held.push(request)],
    [FAILS, (body) => fail(Buffer.from(body.rest()).toString())],
  ]);
  const start = async (node: NodeId, seed: number) => {
    const transport = network.transport(node);
    const logger = memoryLogger();
    const calls = new Calls({ transport, clock, random: seededRandom(seed), logger, ...options });
    for (const [method, handler] of requests) calls.serve(method, handler);
    calls.listen(NOTE, (from, body) => void notes.push(`${from}: ${Buffer.from(body.rest())}`));
    await calls.start();
    transport.setPeers(peersInMemory(A, B));
    return { calls, transport, logger };
  };
  const [a, b] = [await start(A, 1), await start(B, 2)];
  clock.advance(0);
  return { clock, network, start, held, notes, a, b };
}

function fail(how: string): void | Promise<void> {
  if (how === 'refuse') throw new StoreError('disk-full', 'no space is left');
  if (how === 'reject') return Promise.reject(new StoreError('not-ready', 'catching up'));
  if (how === 'decode') throw new DecodeError('truncated');
  invariant(how !== 'break', 'a broken invariant');
  throw new Error(how);
}

/** Outcomes as text, in order. */
function collector(): { readonly seen: Seen[]; done(name: string): (outcome: CallOutcome) => void } {
  const seen: Seen[] = [];
  return { seen, done: (name) => (outcome) => void seen.push(`${name} ${show(outcome)}`) };
}

function show(outcome: CallOutcome): string {
  switch (outcome.kind) {
    case 'reply':
      return `reply ${Buffer.from(outcome.body.rest())}`;
    case 'refused':
      return `refused ${outcome.code}: ${outcome.message}`;
    case 'failed':
      return `failed ${outcome.reason}`;
  }
}

const text = (content: string) => Buffer.from(content);

describe('a call', () => {
  it('is answered with what the handler replies', async () => {
    const { clock, a } = await pair();
    const { seen, done } = collector();
    a.calls.call(B, ECHO, text('hello'), 100, done('x'));
    expect(seen).toEqual([]);
    clock.advance(0);
    expect(seen).toEqual(['x reply hello']);
    expect(a.calls.stats().pending).toBe(0);
  });

  it('with writes is refused while its sender has a format without blocks', async () => {
    const writes = defineMethod('writes', 6, { hasBlocks: true });
    const folder = { format: 9, onPeerFormat() {} };
    const { clock, a, b } = await pair({ folder });
    b.calls.serve(writes, (body, request) => request.reply(body.rest()));
    const { seen, done } = collector();
    a.calls.call(B, writes, text('single'), 100, done('1'));
    a.calls.call(B, ECHO, text('other'), 100, done('2'));
    folder.format = 10;
    a.calls.call(B, writes, text('block'), 100, done('3'));
    clock.advance(0);
    expect(seen).toEqual([
      '1 refused not-ready: writes of folder format 9 cannot be read',
      '2 reply other',
      '3 reply block',
    ]);
  });

  it('may reuse the memory of its body at once', async () => {
    const { clock, a } = await pair();
    const { seen, done } = collector();
    const body = text('one');
    a.calls.call(B, ECHO, body, 100, done('1'));
    body.set(text('two'));
    a.calls.call(B, ECHO, body, 100, done('2'));
    clock.advance(0);
    expect(seen).toEqual(['1 reply one', '2 reply two']);
  });

  it('is a promise too', async () => {
    const { clock, a } = await pair();
    const outcome = a.calls.request(B, ECHO, text('hello'), 100);
    clock.advance(0);
    expect(show(await outcome)).toBe('reply hello');
  });

  it('carries a body larger than the shared buffer', async () => {
    const { clock, a } = await pair();
    const outcome = a.calls.request(B, ECHO, new Uint8Array(3_000_000).fill(5), 100);
    clock.advance(0);
    const reply = await outcome;
    expect(reply.kind === 'reply' && reply.body.rest().every((byte) => byte === 5)).toBe(true);
  });

  it('finds its own answer among thousands, given in any order', async () => {
    const { clock, a, held } = await pair();
    const { seen, done } = collector();
    const names = Array.from({ length: 5_000 }, (_, index) => `${index}`);
    for (const name of names) a.calls.call(B, LATER, text(''), 1_000, done(name));
    clock.advance(0);
    const order = held
      .map((request, index) => ({ request, index }))
      .sort((x, y) => ((x.index * 7_919) % 5_000) - ((y.index * 7_919) % 5_000));
    for (const { request, index } of order) request.reply(text(`${index}`));
    clock.advance(0);
    expect(new Set(seen)).toEqual(new Set(names.map((name) => `${name} reply ${name}`)));
    expect(seen).toHaveLength(5_000);
  });

  it('fails after its time, never before, and at most a grain later', async () => {
    const { clock, a } = await pair();
    await fc.assert(
      fc.asyncProperty(fc.array(fc.integer({ min: 1, max: 50 }), { minLength: 1, maxLength: 30 }), async (timeouts) => {
        const begin = clock.monotonicMs();
        const took: number[] = [];
        timeouts.forEach((timeoutMs, index) => {
          a.calls.call(B, NEVER, text(''), timeoutMs, (outcome) => {
            expect(show(outcome)).toBe('failed timeout');
            took[index] = clock.monotonicMs() - begin - timeoutMs;
          });
        });
        for (let ms = 0; ms < 60; ms++) clock.advance(1);
        expect(took).toHaveLength(timeouts.length);
        for (const lateMs of took) expect(lateMs >= 0 && lateMs <= 5).toBe(true);
        expect(a.calls.stats().pending).toBe(0);
      }),
      { numRuns: 30 },
    );
  });

  it('that is left unanswered is told of, with the time that it had, before it fails', async () => {
    const { seen, done } = collector();
    const { clock, a } = await pair({ onTimeout: (peer, waitedMs) => void seen.push(`${peer} ${waitedMs}`) });
    a.calls.call(B, NEVER, text(''), 70, done('x'));
    a.calls.call(B, ECHO, text(''), 70, done('y'));
    clock.advance(100);
    expect(seen).toEqual(['y reply ', 'b 70', 'x failed timeout']);
  });

  it('that has no time fails without being sent', async () => {
    const { clock, a, b } = await pair();
    const { seen, done } = collector();
    a.calls.call(B, ECHO, text(''), 0.9, done('x'));
    a.calls.call(B, ECHO, text(''), -1, done('y'));
    expect(seen).toEqual([]);
    clock.advance(0);
    expect(seen).toEqual(['x failed timeout', 'y failed timeout']);
    expect(b.calls.stats().expired).toBe(0);
  });

  it('fails at once when the peer is disconnected, and so does the next', async () => {
    const { clock, a, b } = await pair();
    const { seen, done } = collector();
    a.calls.call(B, NEVER, text(''), 1_000, done('x'));
    clock.advance(0);
    await b.calls.stop();
    clock.advance(0);
    expect(seen).toEqual(['x failed disconnected']);
    a.calls.call(B, NEVER, text(''), 1_000, done('y'));
    expect(seen).toHaveLength(1);
    clock.advance(0);
    expect(seen).toEqual(['x failed disconnected', 'y failed unreachable']);
  });

  it('is not taken beyond the bound of calls under way, per peer', async () => {
    const { clock, a, held } = await pair({ pendingMax: 3 });
    const { seen, done } = collector();
    for (const name of ['1', '2', '3', '4']) a.calls.call(B, LATER, text(''), 1_000, done(name));
    clock.advance(0);
    expect(seen).toEqual(['4 failed full']);
    held[0]?.reply(text(''));
    clock.advance(0);
    a.calls.call(B, ECHO, text(''), 1_000, done('5'));
    clock.advance(0);
    expect(seen).toEqual(['4 failed full', '1 reply ', '5 reply ']);
  });

  it('is not taken when the transport is full, and leaves nothing behind', async () => {
    const { clock, a } = await pair({ queueBytesMax: 100 });
    const { seen, done } = collector();
    a.calls.call(B, ECHO, new Uint8Array(80), 1_000, () => {});
    a.calls.call(B, ECHO, new Uint8Array(80), 1_000, done('x'));
    expect(a.calls.stats().pending).toBe(1);
    clock.advance(0);
    expect(seen).toEqual(['x failed full']);
  });

  it('fails when its node stops, and none is under way afterwards', async () => {
    const { clock, a } = await pair();
    const { seen, done } = collector();
    a.calls.call(B, NEVER, text(''), 1_000, done('x'));
    await a.calls.stop();
    expect(seen).toEqual(['x failed stopped']);
    expect(a.calls.stats().pending).toBe(0);
    a.calls.call(B, ECHO, text(''), 1_000, done('y'));
    clock.advance(2_000);
    expect(seen).toEqual(['x failed stopped', 'y failed stopped']);
  });
});

describe('a handler that fails', () => {
  it.each([
    ['refuse', 'refused disk-full: no space is left'],
    ['reject', 'refused not-ready: catching up'],
    ['decode', 'refused internal: malformed request: truncated'],
    ['no luck', 'refused internal: no luck'],
    ['x'.repeat(1_000), `refused internal: ${'x'.repeat(256)}`],
  ])('is answered with its code and a bounded text: %s', async (how, expected) => {
    const { clock, a } = await pair();
    const outcome = a.calls.request(B, FAILS, text(how), 100);
    clock.advance(0);
    await Promise.resolve();
    clock.advance(0);
    expect(show(await outcome)).toBe(expected);
  });

  it('is logged as an error unless it only refused', async () => {
    const { clock, a, b } = await pair();
    for (const how of ['refuse', 'no luck']) void a.calls.request(B, FAILS, text(how), 100);
    clock.advance(0);
    expect(b.logger.lines.map(({ level }) => level)).toEqual(['debug', 'error']);
  });

  it('because an invariant is broken takes the process with it', async () => {
    const { clock, a } = await pair();
    void a.calls.request(B, FAILS, text('break'), 100);
    expect(() => clock.advance(0)).toThrow(InvariantViolation);
  });

  it('by answering twice breaks an invariant', async () => {
    const { clock, a, held } = await pair();
    void a.calls.request(B, LATER, text(''), 100);
    clock.advance(0);
    held[0]?.reply(text(''));
    expect(() => held[0]?.reply(text(''))).toThrow(InvariantViolation);
  });

  it('or is missing is refused', async () => {
    const { clock, a } = await pair();
    const outcome = a.calls.request(B, defineMethod('unknown', 99), text(''), 100);
    clock.advance(0);
    expect(show(await outcome)).toBe('refused not-supported: method 99 is unknown');
  });
});

describe('time and lives', () => {
  it('the handler sees a deadline on its own clock, from the time that remained', async () => {
    const { clock, a, held } = await pair();
    clock.advance(1_000);
    void a.calls.request(B, LATER, text(''), 100.7);
    clock.advance(0);
    expect(held[0]?.deadlineMs).toBe(1_100);
    expect(held[0]?.from).toBe(A);
  });

  it('an answer after the deadline is not sent', async () => {
    const { clock, a, b, held } = await pair();
    void a.calls.request(B, LATER, text(''), 100);
    clock.advance(100);
    held[0]?.reply(text(''));
    clock.advance(10);
    expect(b.calls.stats().expired).toBe(1);
    expect(a.calls.stats()).toMatchObject({ pending: 0, timeouts: 1, strayReplies: 0 });
  });

  it('a request that arrives with no time left is dropped', async () => {
    const { a, b, clock } = await pair();
    const request = new ByteWriter().varint(0).u8(1).u32(1).varint(1).u8(ECHO.id).varint(0).copy();
    a.transport.send(B, request);
    clock.advance(0);
    expect(b.calls.stats().expired).toBe(1);
    expect(a.calls.stats().strayReplies).toBe(0);
  });

  it('a late answer to an earlier life of the caller is not matched to a call of this one', async () => {
    const { clock, start, a, held } = await pair();
    void a.calls.request(B, LATER, text(''), 60_000);
    clock.advance(0);
    await a.calls.stop();
    const again = await start(A, 3);
    clock.advance(0);
    const { seen, done } = collector();
    again.calls.call(B, LATER, text(''), 60_000, done('new life'));
    clock.advance(0);
    expect(held.map(({ id }) => id)).toEqual([1, 1]);
    held[0]?.reply(text('to the old life'));
    clock.advance(0);
    expect(seen).toEqual([]);
    expect(again.calls.stats().strayReplies).toBe(1);
    held[1]?.reply(text('to the new life'));
    clock.advance(0);
    expect(seen).toEqual(['new life reply to the new life']);
  });

  it('an answer from another peer than the one asked is not matched, nor is a second one', async () => {
    const { seen, done } = collector();
    const clock = new ManualClock();
    const wire = new TestWire();
    const options = { transport: wire, clock, random: seededRandom(1), logger: memoryLogger() };
    const calls = new Calls(options);
    await calls.start();
    calls.call(B, ECHO, text(''), 100, done('x'));
    const sent = wire.sent[0] ?? Buffer.of();
    const reply = Buffer.concat([Buffer.of(0, 2), sent.subarray(2, 7), text('yes')]);
    wire.receiver?.received(nodeId('c'), reply);
    expect(seen).toEqual([]);
    wire.receiver?.received(B, reply);
    wire.receiver?.received(B, reply);
    expect(seen).toEqual(['x reply yes']);
    expect(calls.stats().strayReplies).toBe(2);
  });
});

describe('a notice', () => {
  it('arrives with its sender, and is not answered', async () => {
    const { clock, a, notes } = await pair();
    expect(a.calls.notify(B, NOTE, text('a word'))).toBe(true);
    clock.advance(0);
    expect(notes).toEqual(['a: a word']);
  });

  it('says when it was not sent', async () => {
    const { a, b } = await pair();
    await b.calls.stop();
    expect(a.calls.notify(B, NOTE, text('a word'))).toBe(false);
  });
});

describe('a malformed message', () => {
  it('is counted, logged and dropped', async () => {
    const { clock, a, b } = await pair();
    const bad = [
      Buffer.of(),
      Buffer.of(9),
      Buffer.of(1, 2),
      Buffer.of(2, 1),
      Buffer.of(3, 0, 0, 0, 0, 1),
      Buffer.of(0, 77),
    ];
    for (const message of bad) a.transport.send(B, message);
    clock.advance(0);
    expect(b.calls.stats().malformed).toBe(bad.length);
    expect(b.logger.lines.filter(({ message }) => message === 'malformed message')).toHaveLength(bad.length);
  });

  it('of any bytes does not disturb the calls under way', async () => {
    const { clock, a, b } = await pair();
    const anyEnvelope = fc.tuple(fc.constantFrom(1, 2, 3), fc.uint8Array({ maxLength: 30 }));
    fc.assert(
      fc.property(anyEnvelope, ([kind, rest]) => {
        const { seen, done } = collector();
        a.calls.call(B, ECHO, text('hello'), 100, done('x'));
        a.transport.send(B, Buffer.of(kind, ...rest));
        b.transport.send(A, Buffer.of(kind, ...rest));
        clock.advance(0);
        expect(seen).toEqual(['x reply hello']);
      }),
    );
  });
});

/** A transport whose other end is the test. */
class TestWire implements Transport {
  readonly sent: Buffer[] = [];
  receiver: TransportReceiver | undefined;

  async start(receiver: TransportReceiver): Promise<void> {
    this.receiver = receiver;
  }

  setClusterIdentity(): void {}
  requireProtocol(): void {}
  setPeers(): void {}

  async identify(): Promise<undefined> {}

  send(_to: NodeId, message: Uint8Array): 'sent' {
    this.sent.push(Buffer.from(message));
    return 'sent';
  }

  async stop(): Promise<void> {}
}
