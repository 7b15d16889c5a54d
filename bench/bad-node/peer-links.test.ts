import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../../src/testing/free-ports.ts';
import { RELAY_HOST } from '../cluster/relay.ts';
import { PeerLinks } from './peer-links.ts';

const LOST = Number.POSITIVE_INFINITY;
const read = async (socket: Socket): Promise<string> => `${(await once(socket, 'data'))[0]}`;

/** The two ends of a relayed connection, on which the dialer has said its name. */
async function connection(links: PeerLinks, dialer: string, listener: string): Promise<Record<string, Socket>> {
  const [port = 0] = await freePorts(1);
  const server = createServer().listen(port, '127.0.0.1');
  await once(server, 'listening');
  await links.relay(port, listener === 'bad');
  const near = connect(port, RELAY_HOST);
  near.write(dialer);
  const [far] = await once(server, 'connection');
  await read(far);
  onTestFinished(() => {
    for (const socket of [near, far]) socket.destroy();
    server.close();
  });
  return { [dialer]: near, [listener]: far };
}

function newLinks(): PeerLinks {
  const links = new PeerLinks();
  links.recognize((piece, isFirst) => isFirst && `${piece}` === 'bad');
  onTestFinished(() => links.close());
  return links;
}

describe('loss towards the bad node', () => {
  it.each([
    ['bad', 'healthy'],
    ['healthy', 'bad'],
  ])('holds back only that direction until it ends, if the %s node has dialed', async (dialer, listener) => {
    const links = newLinks();
    const { bad, healthy } = await connection(links, dialer, listener);
    if (bad === undefined || healthy === undefined) throw new Error('no connection');
    links.slowDown({ toBadMs: LOST, fromBadMs: 0 });
    const arrived = read(bad);
    let hasArrived = false;
    void arrived.then(() => (hasArrived = true));
    healthy.write('question');
    for (const heartbeat of ['1', '2', '3']) {
      bad.write(heartbeat);
      expect(await read(healthy)).toBe(heartbeat);
    }
    expect(hasArrived).toBe(false);
    links.restore();
    expect(await arrived).toBe('question');
  });

  it('leaves the connections of healthy nodes alone', async () => {
    const links = newLinks();
    const { one, other } = await connection(links, 'one', 'other');
    if (one === undefined || other === undefined) throw new Error('no connection');
    links.slowDown({ toBadMs: LOST, fromBadMs: LOST });
    one.write('bad');
    other.write('reply');
    expect(await Promise.all([read(other), read(one)])).toEqual(['bad', 'reply']);
    expect(links.restore()).toBe(0);
  });
});
