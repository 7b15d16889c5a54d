import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { expect, it } from 'vitest';
import { RELAY_HOST, Relay } from './relay.ts';

it('passes everything on in order, in both directions, and ends both connections', async () => {
  const echo = createServer((socket) => socket.pipe(socket));
  echo.listen(0, '127.0.0.1');
  await once(echo, 'listening');
  const address = echo.address();
  if (address === null || typeof address === 'string') throw new Error('no port');
  const delaysMs = [9, 0, 4];
  let asked = 0;
  const relay = new Relay(() => delaysMs[asked++ % 3] ?? 0);
  await relay.listen(address.port);
  const client = connect({ host: RELAY_HOST, port: address.port, noDelay: true });
  const sent = Array.from({ length: 50 }, (_, i) => `${i} `.repeat(i)).join('\n');
  let heard = '';
  client.setEncoding('utf8').on('data', (text: string) => {
    heard += text;
  });
  for (const line of sent.split(/(?<=\n)/)) {
    client.write(line);
    await new Promise(setImmediate);
  }
  while (heard.length < sent.length) await once(client, 'data');
  expect(heard).toBe(sent);
  expect(asked).toBeGreaterThan(1);
  const [ended] = await Promise.all([once(client, 'close'), relay.close()]);
  expect(ended).toBeDefined();
  echo.close();
});
