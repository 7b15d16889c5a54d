import { beforeEach, expect, it } from 'vitest';
import { memoryLogger } from '../../../test/support/rpc-ports.ts';
import { ByteReader, ByteWriter, DecodeError } from '../../core/bytes.ts';
import { epoch, nodeId } from '../../core/ids.ts';
import { StoreError } from '../contracts/errors.ts';
import { batchHandler, readReply } from './batch-handler.ts';
import { awaitingEpoch, IncomingRequest, type RequestHandler } from './incoming.ts';

let told: string[];
beforeEach(() => {
  told = [];
});

/**
 * Serves a message with these requests, each of which begins with an epoch. Its answers, or its failure, are added to
 * `told`.
 */
async function serve(handler: RequestHandler, ...requests: readonly (readonly [epoch: number, text: string])[]) {
  const message = new ByteWriter();
  for (const [at, text] of requests) message.bytes(new ByteWriter().varint(at).string(text).copy());
  const batch = new IncomingRequest(
    {
      sendReply(_, body) {
        const replies = new ByteReader(Uint8Array.from(body));
        for (const _ of requests) {
          const reply = readReply(replies);
          told.push(reply instanceof ByteReader ? Buffer.from(reply.rest()).toString() : reply.code);
        }
      },
      sendFailure: (_, { code }) => told.push(`all ${code}`),
    },
    ...([nodeId('n2'), 1, 1, 1, 1000] as const),
  );
  await batchHandler(handler, memoryLogger())(new ByteReader(message.copy()), batch);
}

const textIn = (body: ByteReader): string => {
  body.varint();
  return body.string();
};

const passed = async (): Promise<void> => {
  for (let i = 0; i < 10; i++) await Promise.resolve();
};

it('one answer tells of all, in their order, once what they have stored is durable', async () => {
  let flushed = (): void => {};
  const flush = new Promise<void>((resolve) => {
    flushed = resolve;
  });
  const handler: RequestHandler = (body, request) => {
    const text = textIn(body);
    if (text === 'b') return flush.then(() => request.reply(Buffer.from('late')));
    return request.replyAfter(flush, Buffer.from(text));
  };
  const served = serve(handler, [1, 'a'], [1, 'b'], [1, 'c']);
  await passed();
  expect(told).toEqual([]);
  flushed();
  await served;
  expect(told).toEqual(['a', 'late', 'c']);
});

it('a request that is refused or cannot be read says nothing of the others', async () => {
  const handler: RequestHandler = (body, request) => {
    const text = textIn(body);
    if (text === 'refused') throw new StoreError('disk-full', 'no room');
    return text === 'malformed' ? Promise.reject(new DecodeError('too short')) : request.reply(Buffer.from(text));
  };
  await serve(handler, [1, 'a'], [1, 'refused'], [1, 'malformed'], [1, 'b']);
  expect(told).toEqual(['a', 'disk-full', 'internal', 'b']);
});

it('nobody is told that anything was stored if the flush fails', async () => {
  const failing = serve(
    (_, request) => request.replyAfter(Promise.reject(new Error('disk')), new Uint8Array(0)),
    [1, 'a'],
  );
  await expect(failing).rejects.toThrow('disk');
  expect(told).toEqual([]);
});

it('those that this node would refuse because it does not know their view yet are served once it does', async () => {
  let known = 1;
  const views = {
    currentEpoch: () => epoch(known),
    waitForEpoch: async () => {
      known = 2;
    },
  };
  const began: string[] = [];
  const handler = awaitingEpoch(views, (body, request) => {
    const at = body.varint();
    const text = body.string();
    began.push(text);
    if (at > known) throw new StoreError('conflict', 'no owner');
    request.reply(Buffer.from(text));
  });
  await serve(handler, [1, 'a'], [2, 'b'], [1, 'c']);
  expect(told).toEqual(['a', 'b', 'c']);
  expect(began).toEqual(['a', 'b', 'c', 'b']);
});
