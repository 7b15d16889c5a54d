import { connect } from 'node:net';
import { connect as connectEncrypted, createServer, type TLSSocket } from 'node:tls';
import { afterEach, describe, expect, it } from 'vitest';
import { memoryLogger, until } from '../../../../test/support/rpc-ports.ts';
import {
  HOST,
  peersAt,
  silent,
  type TcpNodeOptions,
  tcpNetwork,
  tcpTransport,
} from '../../../../test/support/tcp-cluster.ts';
import { transportContract } from '../../../../test/support/transport-contract.ts';
import { type NodeId, nodeId } from '../../../core/ids.ts';
import type { PeerKey } from '../../contracts/ports.ts';
import { certificateAuthority } from '../../system/certificate-authority.ts';
import { clusterSecret } from '../../system/cluster-secret.ts';
import { ownCertificate } from '../../system/node-certificate.ts';
import { systemClock } from '../../system/system-clock.ts';
import { encodeFrame } from './frame.ts';
import { encodeHello, NO_CLUSTER } from './handshake.ts';
import type { TcpTransport } from './tcp-transport.ts';

/** A secret with one line for each letter. */
const secretOf = (letters: string) => clusterSecret([...letters].map((one) => one.repeat(43)).join('\n'), 'test');
const [A, B] = [nodeId('a'), nodeId('b')];

transportContract('the TCP transport with a secret', async () => tcpNetwork(secretOf('x')));

describe('connections between nodes', () => {
  const started: TcpTransport[] = [];
  const sockets: { destroy(): unknown }[] = [];

  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    await Promise.all(started.splice(0).map((transport) => transport.stop()));
  });

  /** `secret`: a letter for each line. `isSecured`: what the node knows from its cluster. */
  const start = async (node: string, secret: string, isSecured = true, options: Partial<TcpNodeOptions> = {}) => {
    const logger = memoryLogger();
    const secrets = secret === '' ? {} : { secret: secretOf(secret) };
    const transport = tcpTransport(node, { port: 0, logger, ...secrets, ...options });
    const received: string[] = [];
    const connected = new Set<NodeId>();
    await transport.start({
      ...silent,
      received: (from, message) => received.push(`${from}: ${Buffer.from(message)}`),
      connected: (peer) => connected.add(peer),
      disconnected: (peer) => connected.delete(peer),
    });
    started.push(transport);
    transport.setSecured(isSecured);
    const warnings = () => [
      ...new Set(logger.lines.filter(({ level }) => level === 'warn').map(({ fields }) => fields.reason)),
    ];
    return { transport, received, connected, warnings };
  };
  type Started = Awaited<ReturnType<typeof start>>;
  const join = (a: Started, b: Started): void => {
    a.transport.setPeers(peersAt({ b: b.transport.port }));
    b.transport.setPeers(peersAt({ a: a.transport.port }));
  };
  const areConnected = (a: Started, b: Started) => a.connected.has(B) && b.connected.has(A);

  it.each([
    [
      'another secret',
      'x',
      'y',
      'the connecting node does not have the secret of this one',
      'the remote node has another secret',
    ],
    [
      'a secret where the other has none',
      'x',
      '',
      'the connecting node has a secret, and this one has none',
      'the remote node has no secret, or has just stopped',
    ],
  ])('are refused for %s, and both sides say why', async (_, dialing, accepting, atAcceptor, atDialer) => {
    const [a, b] = [await start('a', dialing), await start('b', accepting)];
    a.transport.setPeers(peersAt({ b: b.transport.port }));
    await until(() => a.warnings().length > 0 && b.warnings().length > 0);
    expect([a.warnings(), b.warnings()]).toEqual([[atDialer], [atAcceptor]]);
    expect([a.connected.size, b.connected.size]).toEqual([0, 0]);
  });

  it('are refused in a closed cluster to a node without a secret, and both sides say why', async () => {
    const [a, b] = [await start('a', ''), await start('b', 'x')];
    a.transport.setPeers(peersAt({ b: b.transport.port }));
    await until(() => a.warnings().length > 0 && b.warnings().length > 0);
    const reason = 'the cluster is secured: nodes need its secret, and the connecting node does not use it';
    expect([a.warnings(), b.warnings()]).toEqual([[`refused: ${reason}`], [reason]]);
    expect(await a.transport.identify({ host: HOST, port: b.transport.port })).toBeUndefined();
  });

  it.each([
    ['encrypted where both have the secret', 'x', 'x', true],
    ['plain where one has none yet', 'x', '', false],
  ])('are %s, while the cluster is open', async (_, ofA, ofB, isEncrypted) => {
    const [a, b] = [await start('a', ofA, false), await start('b', ofB, false)];
    join(a, b);
    await until(() => areConnected(a, b));
    expect(a.transport.isEncrypted(B)).toBe(isEncrypted);
    expect(await b.transport.identify({ host: HOST, port: a.transport.port })).toBe(A);
    expect(await a.transport.identify({ host: HOST, port: b.transport.port })).toBe(B);
    a.transport.send(B, Buffer.from('hello'));
    b.transport.send(A, Buffer.from('hello'));
    await until(() => a.received.length === 1 && b.received.length === 1);
  });

  it('end when the cluster is closed, if they are plain', async () => {
    const [a, b] = [await start('a', 'x', false), await start('b', '', false)];
    join(a, b);
    await until(() => areConnected(a, b));
    a.transport.setSecured(true);
    await until(() => a.connected.size === 0 && b.connected.size === 0);
    expect(a.transport.send(B, Buffer.from('hello'))).toBe('disconnected');
  });

  it('are begun anew with encryption if the peer turns out to have the secret', async () => {
    const [a, b] = [await start('a', 'x', false), await start('b', '', false)];
    a.transport.setPeers(peersAt({ b: b.transport.port }));
    await until(() => a.connected.has(B));
    const { port } = b.transport;
    await b.transport.stop();
    const again = await start('b', 'x', false, { port });
    again.transport.setPeers(peersAt({ a: a.transport.port }));
    await until(() => a.transport.isEncrypted(B) && again.transport.isEncrypted(A));
  });

  it('are there at every step while one secret takes the place of another', async () => {
    const steps = [
      ['x', 'x'],
      ['yx', 'x'],
      ['yx', 'yx'],
      ['y', 'yx'],
      ['y', 'y'],
    ] as const;
    for (const [ofA, ofB] of steps) {
      const [a, b] = [await start('a', ofA), await start('b', ofB)];
      join(a, b);
      await until(() => areConnected(a, b));
      // The new secret is written above the old one, which is used until no node has it any more.
      expect([a.transport.isEncrypted(B), b.transport.isEncrypted(A)]).toEqual([true, ofA !== 'y' || ofB !== 'yx']);
    }
  });

  /** Dials like a node that proves the key, but with any options. */
  const dial = (port: number, key: PeerKey | undefined, options: object = {}): TLSSocket => {
    const socket = connectEncrypted({
      ...{ host: HOST, port, minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256' },
      ...(key && { pskCallback: () => ({ psk: key.key, identity: key.identity }) }),
      checkServerIdentity: () => undefined,
      ...options,
    });
    sockets.push(socket);
    return socket.on('error', () => {});
  };
  const hello = () => {
    const address = { host: HOST, port: 1 };
    const self = { cluster: 'test', node: B, address, runId: new Uint8Array(16), ...NO_CLUSTER };
    return encodeFrame(encodeHello(self, A, 'identify'));
  };
  const replies = async (socket: TLSSocket): Promise<boolean> => {
    let isReplied: boolean | undefined;
    socket.once('secureConnect', () => socket.write(hello()));
    socket.once('data', () => {
      isReplied = true;
    });
    socket.once('close', () => {
      isReplied ??= false;
    });
    await until(() => isReplied !== undefined);
    return isReplied === true;
  };

  it('are refused to a session that was begun with a secret which is no longer valid', async () => {
    const [key] = secretOf('x').peerKeys;
    const a = await start('a', 'x');
    const { port } = a.transport;
    const before = dial(port, key);
    const sessions: Buffer[] = [];
    before.on('session', (session) => sessions.push(session));
    expect(await replies(before)).toBe(true);
    const known = before.getSession() ?? sessions[0];
    await a.transport.stop();
    await start('a', 'y', true, { port });
    for (const session of [known, ...sessions]) {
      expect(await replies(dial(port, key, { session }))).toBe(false);
      expect(await replies(dial(port, undefined, { session }))).toBe(false);
    }
  });

  it('are refused to programs that speak TLS, and have no key', async () => {
    const a = await start('a', 'x');
    expect(await replies(dial(a.transport.port, undefined))).toBe(false);
    expect(a.warnings()).toEqual(['the connecting node does not have the secret of this one']);
  });

  it('are not made to a server that shows a certificate, be it the one of a node for its clients', async () => {
    const authority = certificateAuthority(secretOf('x').authoritySeeds[0]);
    const server = createServer(await ownCertificate(() => authority, 'b', [HOST], systemClock)());
    await new Promise<void>((resolve) => server.listen(0, HOST, resolve));
    const address = server.address();
    const port = address !== null && typeof address === 'object' ? address.port : 0;
    const a = await start('a', 'x');
    a.transport.setPeers(peersAt({ b: port }));
    await until(() => a.warnings().length > 0);
    expect(a.warnings()).toEqual([expect.stringContaining('a port for clients')]);
    server.close();
  });

  /** Begins a handshake with these bytes, and stalls. Resolves once they are sent. */
  const stall = async (port: number, bytes: readonly number[]): Promise<{ isSecured: boolean }> => {
    const seen = { isSecured: false };
    const socket = connect({ host: HOST, port });
    sockets.push(socket);
    socket.on('error', () => {});
    socket.on('close', () => {
      seen.isSecured = true;
    });
    await new Promise((resolve) => socket.write(Buffer.from(bytes), resolve));
    return seen;
  };
  const BEGUN = [0x16, 0x03, 0x01, 0x02, 0x00, 0x01];

  it('have a limit of number for those that have not proved the secret', async () => {
    const a = await start('a', 'x', true, { limits: { strangersMax: 1 } });
    const stranger = await stall(a.transport.port, BEGUN);
    expect(await replies(dial(a.transport.port, secretOf('x').peerKeys[0]))).toBe(true);
    await until(() => stranger.isSecured);
    expect(a.warnings()).toEqual(['too many connections without a handshake']);
  });

  it.each([
    ['in the first bytes', BEGUN.slice(0, 1)],
    ['in the handshake', BEGUN],
  ])('have a limit of time for whoever stands still %s', async (_, bytes) => {
    const a = await start('a', 'x', true, { limits: { handshakeMs: 20 } });
    const stranger = await stall(a.transport.port, bytes);
    await until(() => stranger.isSecured);
    expect(a.warnings()).toEqual(['no handshake within 20 ms']);
  });
});
