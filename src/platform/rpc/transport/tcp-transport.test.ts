import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { connect, createServer, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { memoryLogger, until } from '../../../../test/support/rpc-ports.ts';
import {
  freePort,
  HOST,
  peersAt,
  QUEUE_BYTES_MAX,
  silent,
  type TcpNodeOptions,
  tcpNetwork,
  tcpTransport,
} from '../../../../test/support/tcp-cluster.ts';
import { transportContract } from '../../../../test/support/transport-contract.ts';
import { type NodeId, nodeId } from '../../../core/ids.ts';
import { FatalError } from '../../contracts/errors.ts';
import type { Clock, PeerAddress, TransportReceiver } from '../../contracts/ports.ts';
import { systemClock } from '../../system/system-clock.ts';
import { encodeFrame, FrameReader } from './frame.ts';
import { checkReply, encodeAcceptance, encodeHello, type Identity, NO_CLUSTER } from './handshake.ts';
import type { TcpTransport } from './tcp-transport.ts';

const A = nodeId('a');
const B = nodeId('b');
/** No process listens there. */
const NOBODY: PeerAddress = { host: HOST, port: await freePort() };

transportContract('the TCP transport', async () => tcpNetwork());

describe('the TCP transport', () => {
  const started: TcpTransport[] = [];
  const sockets: Socket[] = [];

  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    await Promise.all(started.splice(0).map((transport) => transport.stop()));
  });

  const start = async (node: string, options: TcpNodeOptions, receiver: TransportReceiver = silent) => {
    const transport = tcpTransport(node, options);
    await transport.start(receiver);
    started.push(transport);
    return transport;
  };
  /** A node `a` that knows a peer `b`, and what it has received. */
  const listener = async (options: Partial<TcpNodeOptions> = {}) => {
    const received: string[] = [];
    const onMessage = (from: NodeId, message: Uint8Array) => received.push(`${from}: ${Buffer.from(message)}`);
    const transport = await start('a', { port: 0, ...options }, { ...silent, received: onMessage });
    transport.setPeers(peersAt({ b: NOBODY.port }));
    return { port: transport.port, received };
  };
  /** A raw connection to a node, everything received on it, and whether it was closed. */
  const dial = (port: number) => {
    const socket = connect({ host: HOST, port });
    const frames: Buffer[] = [];
    const seen = { frames, isSecured: false, socket };
    const reader = new FrameReader(1_000, (frame) => frames.push(frame));
    socket.on('data', (chunk) => reader.push(chunk));
    socket.on('error', () => {});
    socket.on('close', () => {
      seen.isSecured = true;
    });
    sockets.push(socket);
    return seen;
  };
  const identity = (changes: Partial<Identity> = {}): Identity => {
    return { cluster: 'test', node: B, address: NOBODY, runId: new Uint8Array(16), ...NO_CLUSTER, ...changes };
  };
  const hello = (changes: Partial<Identity> = {}, to = A) => encodeFrame(encodeHello(identity(changes), to));
  const text = (message: string) => encodeFrame(Buffer.from(message));
  /** All connections that any server of this process accepts until the end. */
  const watchAccepted = () => {
    const accepted: Socket[] = [];
    const note = (message: unknown) => void accepted.push((message as { readonly socket: Socket }).socket);
    subscribe('net.server.socket', note);
    return { sockets: accepted, end: () => unsubscribe('net.server.socket', note) };
  };

  it('dials a peer anew if the system has given up the connection that came from there', async () => {
    const accepted = watchAccepted();
    const losses: string[] = [];
    let connections = 0;
    const connected = () => void connections++;
    const disconnected = (peer: NodeId, reason: string) => void losses.push(`${peer}: ${reason}`);
    // Under different names they pass for nodes on two machines, which connect by TCP.
    const a = await start('a', { port: 0, reachedAt: 'localhost' }, { ...silent, connected, disconnected });
    const b = await start('b', { port: 0 }, { ...silent, connected });
    a.setPeers(peersAt({ b: b.port }));
    b.setPeers(new Map([[A, [{ host: 'localhost', port: a.port }]]]));
    await until(() => connections === 2);
    accepted.end();
    // As after some seconds without a connection.
    const fromB = accepted.sockets.find((socket) => socket.localPort === a.port);
    fromB?.destroy(Object.assign(new Error('read ETIMEDOUT'), { code: 'ETIMEDOUT' }));
    // Both reconnect, maybe in the same tick.
    await until(() => connections === 4);
    expect(losses).toEqual(['b: the peer cannot be reached']);
  });

  it.runIf(process.platform === 'linux')('needs no TCP for a peer of its release on its machine', async () => {
    const accepted = watchAccepted();
    // As of a release that has TCP only.
    const other = createServer((socket) => {
      socket.on('error', () => {});
      socket.write(encodeFrame(encodeAcceptance(identity({ node: nodeId('c') }))));
    });
    await new Promise<void>((resolve) => other.listen(0, HOST, resolve));
    const { port: otherPort } = other.address() as { readonly port: number };
    const connected: string[] = [];
    const a = await start('a', { port: 0 }, { ...silent, connected: (peer) => void connected.push(peer) });
    const b = await start('b', { port: 0 });
    b.setPeers(peersAt({ a: a.port }));
    a.setPeers(peersAt({ b: b.port, c: otherPort }));
    await until(() => connected.length === 2);
    accepted.end();
    const ports = accepted.sockets.flatMap(({ localPort }) => localPort ?? []);
    other.close();
    expect(connected.toSorted()).toEqual(['b', 'c']);
    expect(ports).toEqual([otherPort]);
  });

  it('goes by TCP to a node that is reached elsewhere than it listens', async () => {
    const accepted = watchAccepted();
    let connections = 0;
    const receiver = { ...silent, connected: () => void connections++ };
    const a = await start('a', { port: 0, reachedAt: 'localhost' }, receiver);
    const b = await start('b', { port: 0, reachedAt: 'localhost' }, receiver);
    a.setPeers(new Map([[B, [{ host: 'localhost', port: b.port }]]]));
    b.setPeers(new Map([[A, [{ host: 'localhost', port: a.port }]]]));
    await until(() => connections === 2);
    accepted.end();
    expect(new Set(accepted.sockets.map(({ localPort }) => localPort))).toEqual(new Set([a.port, b.port]));
  });

  it('takes a hello and messages that arrive byte by byte', async () => {
    const { port, received } = await listener();
    const peer = dial(port);
    peer.socket.setNoDelay(true);
    for (const byte of Buffer.concat([hello(), text('one'), text(''), text('two')])) {
      await new Promise((resolve) => peer.socket.write(Buffer.of(byte), resolve));
    }
    await until(() => received.length === 3);
    expect(received).toEqual(['b: one', 'b: ', 'b: two']);
  });

  it.each([
    ['another cluster', hello({ cluster: 'other' }), 'a belongs to cluster test, not other'],
    ['another node', hello({}, nodeId('z')), 'this is a, not z'],
    ['its own name', hello({ node: A }), 'both sides are a'],
  ])('refuses a hello with %s, with the reason, and takes no message', async (_what, frame, reason) => {
    const { port, received } = await listener();
    const peer = dial(port);
    peer.socket.write(Buffer.concat([frame, text('message')]));
    await until(() => peer.isSecured);
    expect(checkReply(peer.frames[0] ?? Buffer.of(), identity(), A)).toEqual({ kind: 'refused', reason });
    expect(received).toEqual([]);
  });

  it.each([
    ['another protocol', Buffer.from('GET / HTTP/1.1\r\nhost: a\r\n\r\n')],
    ['a frame that is no hello', text('hello, who is there?')],
    ['a damaged hello', Buffer.concat([hello().subarray(0, -1), Buffer.of(0xff)])],
    ['a hello that announces more than a handshake may have', Buffer.of(0x00, 0x10, 0x00, 0x00, 0, 0, 0, 0)],
  ])('closes a connection on which comes %s, without an answer, and serves the others', async (_what, garbage) => {
    const { port, received } = await listener();
    const [stranger, peer] = [dial(port), dial(port)];
    stranger.socket.write(garbage);
    await until(() => stranger.isSecured);
    expect(stranger.frames).toEqual([]);
    peer.socket.write(Buffer.concat([hello(), text('message')]));
    await until(() => received.length === 1);
  });

  it('closes the connection of a peer that sends a frame above the limit', async () => {
    const { port, received } = await listener({ limits: { frameBytesMax: 10 } });
    const peer = dial(port);
    peer.socket.write(Buffer.concat([hello(), text('1234567890'), text('12345678901'), text('more')]));
    await until(() => peer.isSecured);
    expect(received).toEqual(['b: 1234567890']);
  });

  it('closes a connection whose hello does not come in time', async () => {
    const { port } = await listener({ limits: { handshakeMs: 20 } });
    const peer = dial(port);
    peer.socket.write(hello().subarray(0, 20));
    await until(() => peer.isSecured);
    expect(peer.frames).toEqual([]);
  });

  it('does not hold the time of the handshake against a connection that has passed it', async () => {
    const clock = new ManualClock();
    const { port, received } = await listener({ clock });
    const peer = dial(port);
    peer.socket.write(hello());
    await until(() => peer.frames.length === 1);
    clock.advance(60_000);
    peer.socket.write(text('message'));
    await until(() => received.length === 1);
  });

  it('bounds the connections without a handshake: one more ends the oldest', async () => {
    const { port, received } = await listener({ limits: { strangersMax: 3 } });
    const strangers: ReturnType<typeof dial>[] = [];
    for (let index = 0; index < 3; index++) {
      const stranger = dial(port);
      strangers.push(stranger);
      await until(() => !stranger.socket.connecting);
    }
    const peer = dial(port);
    peer.socket.write(Buffer.concat([hello(), text('message')]));
    await until(() => received.length === 1 && strangers[0]?.isSecured === true);
    expect(strangers.map(({ isSecured }) => isSecured)).toEqual([true, false, false]);
  });

  it('bounds the nodes that are connected without being peers, and takes the next one when one of them has gone', async () => {
    const names: string[] = [];
    const connected = (peer: NodeId) => names.push(peer);
    const a = await start('a', { port: 0, limits: { guestsMax: 1 } }, { ...silent, connected });
    const [x, y] = [await start('x', { port: 0 }), await start('y', { port: 0 })];
    x.setPeers(peersAt({ a: a.port }));
    await until(() => names.length === 1);
    y.setPeers(peersAt({ a: a.port }));
    x.setPeers(new Map());
    await until(() => names.length === 2);
    expect(names).toEqual(['x', 'y']);
    expect(a.send(nodeId('x'), Buffer.from('x'))).toBe('disconnected');
  });

  it('finds all nodes again that have moved at once, though each knows only the former addresses and one new one', async () => {
    const up = new Set<string>();
    const former = peersAt({ a: await freePort(), b: await freePort(), c: await freePort() });
    const ports = { a: await freePort(), b: await freePort(), c: await freePort() };
    const names = ['a', 'b', 'c'] as const;
    for (const node of names) {
      const receiver = { ...silent, connected: (peer: NodeId) => up.add(`${node} ${peer}`) };
      const transport = await start(node, { port: ports[node] }, receiver);
      const first = peersAt({ a: ports.a }).get(A) ?? [];
      transport.setPeers(new Map([...former].map(([id, at]) => [id, id === A ? [...at, ...first] : at])));
    }
    await until(() => ['a b', 'a c', 'b a', 'c a'].every((pair) => up.has(pair)));
  });

  it('lets the newer of two connections of a peer replace the older', async () => {
    const { port, received } = await listener();
    const older = dial(port);
    older.socket.write(hello());
    await until(() => older.frames.length === 1);
    const newer = dial(port);
    newer.socket.write(Buffer.concat([hello(), text('new')]));
    await until(() => older.isSecured && received.length === 1);
    newer.socket.write(text('newer'));
    await until(() => received.length === 2);
    expect(newer.isSecured).toBe(false);
  });

  it('reports and logs a refusal once per reason, and tries again until it is accepted', async () => {
    const logger = memoryLogger();
    const backOffs: number[] = [];
    const [portA, portB] = [await freePort(), await freePort()];
    const events: string[] = [];
    const disconnected = (peer: NodeId, reason: string) => events.push(`${peer} ${reason}`);
    const connected = (peer: NodeId) => events.push(`${peer} connected`);
    const clock = hastyClock(backOffs);
    const a = await start('a', { port: portA, logger, clock }, { ...silent, connected, disconnected });
    const b = await start('b', { port: portB, limits: { guestsMax: 0 } });
    a.setPeers(peersAt({ b: portB }));
    await until(() => backOffs.length === 3);
    b.setPeers(peersAt({ a: portA }));
    await until(() => events.includes('b connected'));
    const reason = 'refused: b is connected to 0 nodes that it does not know, and accepts no more';
    expect(events).toEqual([`b ${reason}`, 'b connected']);
    const rejections = logger.lines.filter(({ level }) => level === 'warn');
    expect(rejections.map(({ fields }) => fields.reason)).toEqual([reason]);
  });

  it('waits longer after every failure, up to 2 s, half of it by chance, and briefly again after a success', async () => {
    const backOffs: number[] = [];
    const [portA, portB] = [await freePort(), await freePort()];
    let isUp = false;
    const connected = () => {
      isUp = true;
    };
    const a = await start('a', { port: portA, clock: hastyClock(backOffs) }, { ...silent, connected });
    a.setPeers(peersAt({ b: portB }));
    await until(() => backOffs.length === 9);
    const b = await start('b', { port: portB });
    b.setPeers(peersAt({ a: portA }));
    await until(() => isUp);
    const ceilings = [50, 100, 200, 400, 800, 1_600, 2_000, 2_000, 2_000];
    for (const [index, ceiling] of ceilings.entries()) {
      const share = (backOffs[index] ?? 0) / ceiling;
      expect(share >= 0.5 && share < 1).toBe(true);
    }
    const failures = backOffs.length;
    // As long as the last pause, on the hasty clock.
    await new Promise((resolve) => systemClock.after(3, () => resolve(undefined)));
    await b.stop();
    await until(() => backOffs.length > failures);
    expect(backOffs[failures]).toBeLessThan(50);
  });

  it('waits longer too when its connections end as soon as they are there', async () => {
    const hasty = createServer((socket) => socket.end(encodeFrame(encodeAcceptance(identity()))));
    await new Promise<void>((resolve) => hasty.listen(0, HOST, resolve));
    const address = hasty.address();
    const port = address !== null && typeof address === 'object' ? address.port : 0;
    const backOffs: number[] = [];
    const a = await start('a', { port: 0, clock: { ...hastyClock(backOffs), monotonicMs: () => 0 } });
    a.setPeers(peersAt({ b: port }));
    await until(() => backOffs.length === 8);
    expect(backOffs.at(-1)).toBeGreaterThanOrEqual(1000);
    hasty.close();
  });

  it('does not wait any longer for a peer that has dialed it', async () => {
    const [portA, portB] = [await freePort(), await freePort()];
    const events: string[] = [];
    const disconnected = (peer: NodeId) => events.push(`${peer} lost`);
    const connected = (peer: NodeId) => events.push(`${peer} connected`);
    // Its clock does not advance: it never dials a second time by itself.
    const a = await start('a', { port: portA, clock: new ManualClock() }, { ...silent, connected, disconnected });
    a.setPeers(peersAt({ b: portB }));
    await until(() => events.length === 1);
    const b = await start('b', { port: portB });
    b.setPeers(peersAt({ a: portA }));
    await until(() => events.length === 2);
    expect(events).toEqual(['b lost', 'b connected']);
  });

  it('does not connect to a node of another cluster', async () => {
    const other = await start('b', { port: 0, cluster: 'other' });
    other.setPeers(peersAt({ a: await freePort() }));
    const reasons: string[] = [];
    const a = await start('a', { port: 0 }, { ...silent, disconnected: (_peer, reason) => reasons.push(reason) });
    a.setPeers(peersAt({ b: other.port }));
    await until(() => reasons.length === 1);
    expect(reasons).toEqual(['refused: b belongs to cluster other, not test']);
    expect(a.send(B, Buffer.from('x'))).toBe('disconnected');
  });

  it('gives up a peer that accepts the connection and says nothing', async () => {
    const mute = createServer((socket) => sockets.push(socket));
    await new Promise<void>((resolve) => mute.listen(0, HOST, resolve));
    const address = mute.address();
    const port = address !== null && typeof address === 'object' ? address.port : 0;
    const reasons: string[] = [];
    const disconnected = (_peer: NodeId, reason: string) => reasons.push(reason);
    const a = await start('a', { port: 0, limits: { handshakeMs: 20 } }, { ...silent, disconnected });
    a.setPeers(peersAt({ b: port }));
    await until(() => sockets.length >= 2);
    expect(reasons).toEqual(['no answer within 20 ms']);
    mute.close();
  });

  it('queues up to its limit for a peer that does not read, and stops all the same', async () => {
    const deaf = createServer((socket) => {
      sockets.push(socket);
      socket.write(encodeFrame(encodeAcceptance(identity())));
    });
    await new Promise<void>((resolve) => deaf.listen(0, HOST, resolve));
    const address = deaf.address();
    const port = address !== null && typeof address === 'object' ? address.port : 0;
    let isUp = false;
    const connected = () => {
      isUp = true;
    };
    const limits = { queueBytesMax: QUEUE_BYTES_MAX, stopMs: 20 };
    const a = await start('a', { port: 0, limits }, { ...silent, connected });
    a.setPeers(peersAt({ b: port }));
    await until(() => isUp);
    const message = Buffer.alloc(100_000);
    let rejectedInARow = 0;
    await until(() => {
      rejectedInARow = a.send(B, message) === 'full' ? rejectedInARow + 1 : 0;
      return rejectedInARow === 1_000;
    });
    await a.stop();
    deaf.close();
  });

  it('does not take a message larger than a frame may be, and says so in the log', async () => {
    const logger = memoryLogger();
    const [portA, portB] = [await freePort(), await freePort()];
    let isUp = false;
    const connected = () => {
      isUp = true;
    };
    const a = await start('a', { port: portA, logger, limits: { frameBytesMax: 10 } }, { ...silent, connected });
    const b = await start('b', { port: portB });
    for (const transport of [a, b]) transport.setPeers(peersAt({ a: portA, b: portB }));
    await until(() => isUp);
    expect(a.send(B, Buffer.alloc(10))).toBe('sent');
    expect(a.send(B, Buffer.alloc(11))).toBe('full');
    expect(logger.lines.some(({ level }) => level === 'error')).toBe(true);
  });

  it('names the address that it cannot listen on', async () => {
    const first = await start('a', { port: 0 });
    const second = tcpTransport('b', { port: first.port });
    const failure = await second.start(silent).catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(FatalError);
    expect(String(failure)).toContain(`${HOST}:${first.port}: another process uses this address (EADDRINUSE). Stop`);
    const elsewhere = tcpTransport('b', { port: 0, host: '192.0.2.1' });
    await expect(elsewhere.start(silent)).rejects.toThrow('192.0.2.1:0: this machine does not have this address');
  });
});

/** Waits a thousandth of the pause before reconnecting, and records the full one. */
function hastyClock(backOffs: number[]): Clock {
  const HANDSHAKE_MS = 2_000;
  return {
    ...systemClock,
    monotonicMs: () => systemClock.monotonicMs() * 1_000,
    after: (delayMs, task) => {
      if (delayMs === HANDSHAKE_MS) return systemClock.after(delayMs, task);
      backOffs.push(delayMs);
      return systemClock.after(delayMs / 1_000, task);
    },
  };
}
