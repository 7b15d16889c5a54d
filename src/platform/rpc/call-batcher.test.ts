import { describe, expect, it } from 'vitest';
import { ByteReader, ByteWriter } from '../../core/bytes.ts';
import { nodeId } from '../../core/ids.ts';
import { StoreError } from '../contracts/errors.ts';
import { requestsOf, writeReplies } from './batch-handler.ts';
import { CallBatcher, nextOutcome } from './call-batcher.ts';
import type { CallDone, CallOutcome } from './calls.ts';
import { defineMethod, type Method } from './method.ts';

const ONE = defineMethod('one', 1, { batchId: 2 });
const SEVERAL = ONE.batch;
const [n1, n2] = [nodeId('n1'), nodeId('n2')];
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

/** Calls without a network: records what was sent, and lets the test respond. */
function sending() {
  const sent: { to: string; method: Method; texts: string[]; timeoutMs: number; done: CallDone }[] = [];
  const batched = new CallBatcher(
    {
      call: (to, method, body, timeoutMs, done) => {
        const texts = method === ONE ? [text(body)] : requestsOf(new ByteReader(body)).map((one) => text(one.rest()));
        sent.push({ to, method, texts, timeoutMs, done });
      },
    },
    ONE,
  );
  const outcomes: string[] = [];
  const tell = (name: string, outcome: CallOutcome): void => {
    if (outcome.kind === 'reply') outcomes.push(`${name}: ${text(outcome.body.rest())}`);
    else outcomes.push(`${name}: ${outcome.kind === 'refused' ? outcome.code : outcome.reason}`);
  };
  const ask = (to: typeof n1, name: string, timeoutMs = 100) =>
    batched.call(to, Buffer.from(name), timeoutMs, (outcome) => tell(name, outcome));
  return { sent, outcomes, ask, batches: batched, turn: () => Promise.resolve() };
}

const reply = (...replies: readonly (Uint8Array | StoreError)[]): CallOutcome => ({
  kind: 'reply',
  body: new ByteReader(writeReplies(new ByteWriter(), replies).copy()),
});

describe('requests that are made in one turn', () => {
  it('go as one message to each peer, and alone as an ordinary call', async () => {
    const { sent, ask, turn } = sending();
    ask(n1, 'a', 1000);
    ask(n2, 'b');
    ask(n1, 'c', 1002);
    expect(sent).toEqual([]);
    await turn();
    expect(sent).toMatchObject([
      { to: 'n1', method: SEVERAL, texts: ['a', 'c'], timeoutMs: 1002 },
      { to: 'n2', method: ONE, texts: ['b'] },
    ]);
    ask(n1, 'd');
    await turn();
    expect(sent[2]).toMatchObject({ method: ONE, texts: ['d'] });
  });

  it('stay together with their replies if one caller has made them', async () => {
    const { sent, outcomes, ask, batches, turn } = sending();
    ask(n1, 'a');
    batches.callAll(n1, new ByteWriter().string('b').string('c').view(), 2, 100, (outcome) => {
      // It reads only its first reply.
      if (outcome.kind === 'reply') outcomes.push(`b: ${nextOutcome(outcome.body).kind}`);
    });
    ask(n1, 'd');
    await turn();
    expect(sent).toMatchObject([{ method: SEVERAL, texts: ['a', 'b', 'c', 'd'] }]);
    sent[0]?.done(reply(Buffer.from('1'), new StoreError('conflict', 'no'), Buffer.from('3'), Buffer.from('4')));
    expect(outcomes).toEqual(['a: 1', 'b: refused', 'd: 4']);
  });

  it('go apart if some may take longer than others', async () => {
    const { sent, ask, turn } = sending();
    ask(n1, 'a', 1000);
    ask(n1, 'b', 20);
    await turn();
    expect(sent).toMatchObject([
      { texts: ['a'], timeoutMs: 1000 },
      { texts: ['b'], timeoutMs: 20 },
    ]);
  });

  it('each have an answer of their own', async () => {
    const { sent, outcomes, ask, turn } = sending();
    for (const name of ['a', 'b', 'c']) ask(n1, name);
    await turn();
    sent[0]?.done(reply(Buffer.from('yes'), new StoreError('disk-full', 'no room'), new Uint8Array(0)));
    expect(outcomes).toEqual(['a: yes', 'b: disk-full', 'c: ']);
  });

  it('fail together when there is no answer, and where it ends too early', async () => {
    const { sent, outcomes, ask, turn } = sending();
    for (const name of ['a', 'b']) ask(n1, name);
    await turn();
    sent[0]?.done({ kind: 'failed', reason: 'timeout' });
    for (const name of ['c', 'd']) ask(n1, name);
    await turn();
    sent[1]?.done(reply(Buffer.from('yes')));
    expect(outcomes).toEqual(['a: timeout', 'b: timeout', 'c: yes', 'd: disconnected']);
  });

  it('say nothing of what was done where the answers are too large together', async () => {
    const { sent, outcomes, ask, turn } = sending();
    for (const name of ['a', 'b', 'c']) ask(n1, name);
    await turn();
    const large = Buffer.alloc(16 * 1024 * 1024, 'x');
    sent[0]?.done(reply(Buffer.from('yes'), large, Buffer.from('also')));
    expect(outcomes).toEqual(['a: yes', 'b: internal', 'c: also']);
  });

  it('are no larger together than a message may be', async () => {
    const { sent, ask, batches: batched, turn } = sending();
    for (let i = 0; i < 300; i++) ask(n1, `${i}`);
    await turn();
    expect(sent.map(({ texts }) => texts.length)).toEqual([256, 44]);
    const large = Buffer.alloc(200 * 1024);
    for (let i = 0; i < 2; i++) batched.call(n1, large, 100, () => {});
    batched.call(n1, Buffer.alloc(300 * 1024), 100, () => {});
    await turn();
    expect(sent.slice(2).map(({ method }) => method)).toEqual([ONE, ONE, ONE]);
  });
});
