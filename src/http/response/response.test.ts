import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { requestBytes } from '../../../test/support/http-server.ts';
import { StoreError } from '../../errors.ts';
import { RequestContext } from '../request/request-context.ts';
import { sendProblem } from './response.ts';

test.each(['GET', 'PUT'])(
  'an answer to %s that was begun and cannot be finished ends the connection',
  async (method) => {
    const server = createServer(async (incoming, outgoing) => {
      const ctx = new RequestContext({ next: () => {}, sentMs: () => 0 }, incoming, outgoing, false, 0);
      if (method === 'PUT') await text(incoming);
      outgoing.writeHead(200, ['Content-Length', '5']);
      outgoing.write('ab');
      sendProblem(ctx, new StoreError('internal', 'no more'), []);
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    try {
      const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
      socket.write(requestBytes(method, '/', ['Connection: keep-alive'], method === 'PUT' ? 'body' : undefined));
      expect(await text(socket)).not.toContain('no more');
    } finally {
      server.close();
    }
  },
);
