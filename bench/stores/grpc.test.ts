import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { expect, it, onTestFinished } from 'vitest';
import { connectGrpc } from './grpc.ts';
import { testGrpcServer } from './test-grpc-server.ts';
import { testServer } from './test-server.ts';

const echo = (request: Buffer): string => request.toString('hex');

async function callerAt(address: string, timeoutMs = 20_000) {
  const caller = await connectGrpc(address, timeoutMs);
  onTestFinished(caller.close);
  return caller;
}

it('sends concurrent messages over one connection, even if they exceed its frames and windows', async () => {
  const { address, connections, calls } = await testGrpcServer(echo);
  const messages = [0, 1, 16_379, 16_380, 70_000, 1e6].map((bytes) => randomBytes(bytes));
  const responses = await Promise.all(
    messages.map(async (message, i) => (await callerAt(address)).call(`/s/${i % 2}`, message.toString('latin1'))),
  );
  expect(responses.map((response) => response.toString('hex'))).toEqual(messages.map(echo));
  expect(calls.map(([path]) => path).sort()).toEqual(['/s/0', '/s/0', '/s/0', '/s/1', '/s/1', '/s/1']);
  expect(connections).toHaveLength(1);
});

it('fails a call that is refused or reset, and carries on', async () => {
  const { address } = await testGrpcServer((request, stream) => {
    if (`${request}` === 'reset') return void stream.close(7);
    return `${request}` === 'refuse' ? 14 : echo(request);
  });
  const caller = await callerAt(address);
  expect([await caller.call('/s/m', 'refuse'), await caller.call('/s/m', 'reset')]).toEqual([
    'grpc-status 14',
    'grpc-error',
  ]);
  expect(`${await caller.call('/s/m', 'next')}`).toBe('next');
});

it('takes the status from the trailers, even after a whole message, and each time that it repeats', async () => {
  const { address } = await testGrpcServer((request) => ({
    message: echo(request),
    trailers: { 'grpc-message': 'grpc-status 0', 'grpc-status': `${request}` },
  }));
  const caller = await callerAt(address);
  for (const status of [...Array(17).keys(), 14, 0, 14, 0]) {
    expect(await caller.call('/s/m', `${status}`)).toEqual(status === 0 ? Buffer.from('0') : `grpc-status ${status}`);
  }
});

it.each([
  ['a message without a status', { message: '00', trailers: { other: '0' } }],
  ['a message with an empty status', { message: '00', trailers: { 'grpc-status': '' } }],
  ['OK without a message', 0],
])('fails a call that gets %s', async (_, response) => {
  const { address } = await testGrpcServer(() => response);
  expect(await (await callerAt(address)).call('/s/m', '')).toBe('grpc-error');
});

it('closes only the caller whose call has timed out', async () => {
  const { address } = await testGrpcServer((request) => (`${request}` === 'hang' ? undefined : echo(request)));
  const patient = await callerAt(address);
  const hasty = await callerAt(address, 20);
  expect([await hasty.call('/s/m', 'hang'), hasty.isOpen()]).toEqual(['timeout', false]);
  expect(`${await patient.call('/s/m', 'next')}`).toBe('next');
});

it('fails the calls of a broken connection, and opens another for the next caller', async () => {
  const { address } = await testGrpcServer((request, stream) =>
    `${request}` === 'break' ? void stream.session?.destroy() : echo(request),
  );
  const first = await callerAt(address);
  expect(await first.call('/s/m', 'break')).toBeTypeOf('string');
  expect([await first.call('/s/m', 'next'), first.isOpen()]).toEqual(['connection', false]);
  expect(`${await (await callerAt(address)).call('/s/m', 'next')}`).toBe('next');
});

it('answers a ping, and closes the connection with its last caller', async () => {
  const { address, connections } = await testGrpcServer(echo);
  const caller = await callerAt(address);
  const errors = connections.map((one) => new Promise((resolve) => one.ping(resolve)));
  expect(await Promise.all(errors)).toEqual([null]);
  caller.close();
  await Promise.all(connections.map((one) => once(one, 'close')));
});

it('rejects a server that speaks HTTP/1.1', async () => {
  const server = await testServer((_request, response) => response.end());
  onTestFinished(() => server.close());
  await expect(connectGrpc(server.address, 20_000)).rejects.toThrow(`no gRPC connection to ${server.address}`);
});
