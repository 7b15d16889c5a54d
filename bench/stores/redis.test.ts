import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { openRedisSession, ReplyReader } from './redis.ts';
import { newValue, type Way } from './store.ts';
import { portOf } from './test-server.ts';

const WAY: Way = { label: 'any', parameter: '', strength: 'quorum' };

/** Opens a session with a server that sends these replies in turn, and adds each command to `seen`. */
async function sessionWith(replies: string[], seen: string[] = []) {
  const server = createServer((socket) =>
    socket.on('data', (command) => {
      seen.push(
        `${command}`
          .replace(/[*$]\d+\r\n/g, '')
          .replaceAll('\r\n', ' ')
          .trim(),
      );
      socket.write(`${replies.shift()}\r\n`);
    }),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const options = { read: WAY, write: WAY, nextValue: () => newValue(Buffer.from('v')), timeoutMs: 10_000 };
  return openRedisSession(`redis://bucket:any@127.0.0.1:${portOf(server.address())}`, options);
}

it('names its bucket, and tells a value from a missing key and from an error', async () => {
  const seen: string[] = [];
  const session = await sessionWith(['+OK', '+OK', '$1\r\nv', ':1', '$-1', '-BUSY try again'], seen);
  const failures = [await session.run({ kind: 'update', key: 'k', ttlS: 5 })];
  for (const kind of ['read', 'delete', 'read', 'read'] as const) failures.push(await session.run({ kind, key: 'k' }));
  session.close();
  expect(seen).toEqual(['AUTH bucket any', 'SET k v EX 5', 'GET k', 'DEL k', 'GET k', 'GET k']);
  expect(failures).toEqual([undefined, undefined, undefined, 'not-found', 'BUSY']);
});

it('is not opened if the server refuses the bucket', async () => {
  await expect(sessionWith(['-WRONGPASS no'])).rejects.toThrow('AUTH failed: -WRONGPASS no');
});

it('reads a value with line breaks, wherever it is cut', () => {
  const [bytes, reader] = [Buffer.from('$5\r\na\r\n-b\r\n'), new ReplyReader()];
  for (let at = 0; at < bytes.length; at++) {
    expect(reader.push(bytes.subarray(0, at))).toBeUndefined();
    expect(reader.push(bytes.subarray(at))).toEqual({ line: '$5' });
  }
});
