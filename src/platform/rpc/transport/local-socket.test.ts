import { expect, it } from 'vitest';
import { localPath } from './local-socket.ts';

it('a host name that leaves no room for the port has no local socket', () => {
  const host = `${'a'.repeat(50)}.${'b'.repeat(50)}`;
  expect(localPath({ host, port: 9081 })).toBeUndefined();
});

it.runIf(process.platform === 'linux').each([
  ['20.3.1', false],
  ['20.7.0', false],
  ['20.8.0', true],
  ['20.10.0', true],
  ['22.1.0', true],
])('Node %s has local sockets: %s', (version, has) => {
  expect(localPath({ host: 'localhost', port: 9081 }, version) !== undefined).toBe(has);
});
