import { expect, it } from 'vitest';
import { isInternalClient } from './internal-clients.ts';

const networks = () => ['172.18.0.3/16'];
const announcing = (host: string) => ({ host: 'n1', http: 8081, announced: { host, http: 9000 } });

it.each([
  ['names the node by its host', 'store.example', 'N1', '203.0.113.9', true],
  ['names the announced host', 'store.example', 'store.example', '172.18.0.4', false],
  ['names a host that is also the announced one', 'n1', 'n1', '203.0.113.9', false],
  ['is another container', '127.0.0.1', undefined, '172.18.0.4', true],
  ['is another container, on a socket for IPv6', 'localhost', undefined, '::ffff:172.18.1.1', true],
  ['comes through the gateway', '127.0.0.1', undefined, '172.18.0.1', false],
  ['comes through a proxy in the container', '127.0.0.1', undefined, '172.18.0.3', false],
  ['comes from another network', '127.0.0.1', undefined, '192.168.65.1', false],
  ['comes over IPv6', '127.0.0.1', undefined, 'fd00::4', false],
])('a client that %s', (_, announced, name, address, isInternal) => {
  expect(isInternalClient(announcing(announced), { name, address }, networks)).toBe(isInternal);
});

it.each([
  ['localhost', 'localhost'],
  ['::1', '[::1]'],
  ['fd00::4', '[fd00::4]'],
])('a client names the host %s as %s', (host, name) => {
  const own = { ...announcing('store.example'), host };
  expect(isInternalClient(own, { name, address: '127.0.0.1' }, networks)).toBe(true);
});
