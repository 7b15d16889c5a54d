/** A node that is started a second time elsewhere, and one that comes back before its peers have detected its end. */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { until } from '../../../../test/support/rpc-ports.ts';
import { freePort, HOST, peersAt, silent, tcpTransport } from '../../../../test/support/tcp-cluster.ts';
import { type NodeId, nodeId } from '../../../core/ids.ts';
import type { Clock, PeerRejection, TransportReceiver } from '../../contracts/ports.ts';
import { systemClock } from '../../system/system-clock.ts';
import { encodeFrame } from './frame.ts';
import { encodeHello, NO_CLUSTER } from './handshake.ts';
import type { TcpTransport } from './tcp-transport.ts';

const B = nodeId('b');
/** So long that only a manual clock reaches it, however busy the machine is. */
const HANDSHAKE_MS = 600_000;
const started: TcpTransport[] = [];
const sockets: Socket[] = [];

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await Promise.all(started.splice(0).map((transport) => transport.stop()));
});

async function start(node: string, port: number, peers: Readonly<Record<string, number>>, clock: Clock = systemClock) {
  const seen = { up: false, losses: 0, reason: '', received: [] as string[], rejections: [] as PeerRejection[] };
  const receiver: TransportReceiver = {
    ...silent,
    connected: () => {
      seen.up = true;
    },
    disconnected: (_, reason) => {
      if (seen.up) seen.losses++;
      seen.up = false;
      seen.reason = reason;
    },
    received: (_: NodeId, message) => seen.received.push(Buffer.from(message).toString()),
    rejected: (_, rejection) => seen.rejections.push(rejection),
  };
  const transport = tcpTransport(node, { port, clock, limits: { handshakeMs: HANDSHAKE_MS } });
  await transport.start(receiver);
  started.push(transport);
  transport.setPeers(peersAt(peers));
  return { transport, seen };
}

/** An abandoned connection, all that is left of a process of `b`. */
async function leftBehind(port: number, ownPort: number): Promise<{ isClosed: boolean }> {
  const socket = connect({ host: HOST, port });
  const seen = { isClosed: false };
  socket.on('error', () => {});
  socket.on('close', () => {
    seen.isClosed = true;
  });
  sockets.push(socket);
  const self = {
    cluster: 'test',
    node: B,
    address: { host: HOST, port: ownPort },
    runId: new Uint8Array(16).fill(1),
    ...NO_CLUSTER,
  };
  let isWelcome = false;
  socket.on('data', () => {
    isWelcome = true;
  });
  socket.write(encodeFrame(encodeHello(self, nodeId('a'))));
  await until(() => isWelcome);
  return seen;
}

describe('a second process of a node', () => {
  it('is told where the first one runs, which notices nothing', async () => {
    const [portA, portB] = [await freePort(), await freePort()];
    const a = await start('a', portA, { b: portB });
    const first = await start('b', portB, { a: portA });
    await until(() => a.seen.up && first.seen.up);
    const second = await start('b', await freePort(), { a: portA });
    await until(() => second.seen.rejections.length === 2);
    expect(second.seen.rejections[1]).toEqual({
      cause: 'doubled',
      reason: `b runs already, at ${HOST}:${portB}`,
      isConfirmed: true,
    });
    expect(first.transport.send(nodeId('a'), Buffer.from('from the first'))).toBe('sent');
    expect(a.transport.send(B, Buffer.from('to the first'))).toBe('sent');
    await until(() => a.seen.received.length === 1 && first.seen.received.length === 1);
    expect([first.seen.losses, a.seen.losses, second.seen.up]).toEqual([0, 0, false]);
    expect(second.seen.received).toEqual([]);
  });

  it('is pushed out by the first, at the address that the others know, when it was connected before', async () => {
    const [portA, portB] = [await freePort(), await freePort()];
    await start('a', portA, { b: portB });
    const second = await start('b', await freePort(), { a: portA });
    await until(() => second.seen.up);
    const first = await start('b', portB, { a: portA });
    await until(() => first.seen.up && second.seen.rejections.length > 0);
    expect([first.seen.losses, first.seen.rejections]).toEqual([0, []]);
    expect(second.seen.rejections[0]?.cause).toBe('doubled');
  });
});

describe('a node that was started again', () => {
  it('takes the place of the process that its peers still believe to be connected', async () => {
    const [portA, portB] = [await freePort(), await freePort()];
    await start('a', portA, { b: portB });
    const before = await leftBehind(portA, portB);
    const again = await start('b', portB, { a: portA });
    await until(() => again.seen.up && before.isClosed);
    expect(again.seen.rejections).toEqual([]);
  });

  it('does so at another address as well, when nobody answers at the one that was known', async () => {
    const [portA, portB] = [await freePort(), await freePort()];
    await start('a', portA, { b: portB });
    const before = await leftBehind(portA, portB);
    const again = await start('b', await freePort(), { a: portA });
    await until(() => again.seen.up && before.isClosed);
    expect(again.seen.rejections).toEqual([]);
  });

  it('waits elsewhere while somebody listens at the known address and is silent, until that has ended', async () => {
    const [portA, portB] = [await freePort(), await freePort()];
    const clock = new ManualClock();
    await start('a', portA, { b: portB }, clock);
    const before = await leftBehind(portA, portB);
    const probes: Socket[] = [];
    const hung = createServer((socket) => probes.push(socket));
    await new Promise<void>((resolve) => hung.listen(portB, HOST, resolve));
    const probed = once(hung, 'connection');
    const again = await start('b', await freePort(), { a: portA });
    await once((await probed)[0], 'data');
    clock.advance(HANDSHAKE_MS / 2);
    await until(() => again.seen.reason !== '');
    expect(again.seen.reason).toContain(`b may run already, at ${HOST}:${portB}`);
    expect([again.seen.up, again.seen.rejections, before.isClosed]).toEqual([false, [], false]);
    hung.close();
    for (const probe of probes) probe.destroy();
    await until(() => again.seen.up && before.isClosed);
  });
});
