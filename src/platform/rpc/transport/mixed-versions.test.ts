/**
 * Nodes of different releases, on real sockets: this one, the ones before and after it, and those that are too old for
 * it.
 */
import fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import { memoryLogger, until } from '../../../../test/support/rpc-ports.ts';
import { freePort, HOST, peersAt, silent, tcpTransport } from '../../../../test/support/tcp-cluster.ts';
import { nodeId } from '../../../core/ids.ts';
import type { TransportReceiver } from '../../contracts/ports.ts';
import { PROTOCOL_VERSION } from '../protocol.ts';
import {
  checkHello,
  checkReply,
  commonVersion,
  encodeAcceptance,
  encodeHello,
  NO_CLUSTER,
  OWN_VERSIONS,
  type OwnVersions,
  type ProtocolVersions,
} from './handshake.ts';
import type { TcpTransport } from './tcp-transport.ts';

const [A, B] = [nodeId('a'), nodeId('b')];
const NEXT: OwnVersions = { least: PROTOCOL_VERSION, latest: PROTOCOL_VERSION + 1, release: '0.16.0' };
const LATER: OwnVersions = { least: PROTOCOL_VERSION + 1, latest: PROTOCOL_VERSION + 2, release: '0.17.0' };
/** Release 0.15.0. */
const BEFORE: OwnVersions = { least: 25, latest: 26, release: '0.14.0' };
const TOO_OLD: OwnVersions = { least: 24, latest: 25, release: '0.13.0' };

const started: TcpTransport[] = [];
afterEach(async () => {
  await Promise.all(started.splice(0).map((transport) => transport.stop()));
});

async function start(node: string, port: number, versions: OwnVersions) {
  const seen = { received: [] as string[], lost: [] as string[], tooOld: [] as string[] };
  const receiver: TransportReceiver = {
    ...silent,
    received: (from, message) => seen.received.push(`${from}: ${Buffer.from(message)}`),
    disconnected: (_peer, reason) => seen.lost.push(reason),
    rejected: (peer, { cause: grounds }) => grounds === 'too-old' && seen.tooOld.push(peer),
  };
  const logger = memoryLogger();
  const transport = tcpTransport(node, { port, versions, logger });
  await transport.start(receiver);
  started.push(transport);
  return { transport, seen, logger };
}

async function pair(ofA: OwnVersions, ofB: OwnVersions) {
  const ports = { a: await freePort(), b: await freePort() };
  const [a, b] = [await start('a', ports.a, ofA), await start('b', ports.b, ofB)];
  for (const { transport } of [a, b]) transport.setPeers(peersAt(ports));
  return { a, b, ports };
}

describe('the version that two nodes use', () => {
  const versions = fc.tuple(fc.nat(20), fc.nat(5)).map(([least, more]) => ({ least, latest: least + more }));
  const speaks = ({ least, latest }: ProtocolVersions, version: number) => version >= least && version <= latest;

  it('is the highest that both speak, and the same for both', () => {
    fc.assert(
      fc.property(versions, versions, (one, other) => {
        const both = Array.from({ length: 30 }, (_, i) => i).filter((i) => speaks(one, i) && speaks(other, i));
        expect(commonVersion(one, other)).toBe(both.at(-1));
        expect(commonVersion(other, one)).toBe(both.at(-1));
      }),
    );
  });
});

describe('this release and the ones before and after it', () => {
  it.each([
    ['this one with the one before', OWN_VERSIONS, BEFORE, BEFORE.latest],
    ['this one with the next', OWN_VERSIONS, NEXT, PROTOCOL_VERSION],
    ['the next with its like', NEXT, NEXT, PROTOCOL_VERSION + 1],
  ])('work together: %s', async (_which, ofA, ofB, version) => {
    const { a, b } = await pair(ofA, ofB);
    const usedBy = ({ logger }: typeof a) =>
      logger.lines.find(({ message }) => message === 'connected')?.fields.version;
    await until(() => usedBy(a) !== undefined && usedBy(b) !== undefined);
    expect([usedBy(a), usedBy(b)]).toEqual([version, version]);
    const words = ['one', 'two', 'three'];
    for (const word of words) a.transport.send(B, Buffer.from(word));
    for (const word of words) b.transport.send(A, Buffer.from(word));
    await until(() => a.seen.received.length === 3 && b.seen.received.length === 3);
    expect(a.seen.received).toEqual(words.map((word) => `b: ${word}`));
    expect(b.seen.received).toEqual(words.map((word) => `a: ${word}`));
  });

  it('part for good once this one requires its own version', async () => {
    const { a, b } = await pair(OWN_VERSIONS, BEFORE);
    await until(() => [a, b].every(({ logger }) => logger.lines.some(({ message }) => message === 'connected')));
    a.transport.requireProtocol(PROTOCOL_VERSION, '0.16.0');
    await until(() => a.seen.tooOld.length > 0 && b.transport.send(A, Buffer.of(1)) === 'disconnected');
    expect([a.transport.send(B, Buffer.of(1)), a.seen.received]).toEqual(['disconnected', []]);
  });

  it('understand each other although the next one says more in the handshake', () => {
    const identity = {
      cluster: 'test',
      address: { host: 'h', port: 1 },
      runId: new Uint8Array(16),
      ...NO_CLUSTER,
    };
    const [self, next] = [
      { ...identity, node: A },
      { ...identity, node: B, versions: NEXT },
    ];
    const withMore = (message: Uint8Array) => Buffer.concat([message, Buffer.from('more')]);
    const version = PROTOCOL_VERSION;
    expect(checkHello(withMore(encodeHello(next, A)), self, () => true)).toMatchObject({ kind: 'welcome', version });
    expect(checkReply(withMore(encodeAcceptance(next)), self, B)).toMatchObject({ kind: 'accepted', version });
    expect(checkReply(withMore(encodeAcceptance(self)), next, A).kind).toBe('garbage');
  });

  it.each([
    ['this one and the one after the next', OWN_VERSIONS, LATER],
    ['0.13.0 and this one', TOO_OLD, OWN_VERSIONS],
  ])(
    'refuse each other when they have no version in common, and both say which one to upgrade, and to what: %s',
    async (_, old, present) => {
      const { a, b, ports } = await pair(old, present);
      await until(() => a.seen.lost.length > 0 && b.seen.tooOld.length > 0 && b.seen.lost.length > 0);
      const { least, latest, release } = present;
      // For a node that is too old, only the latest version is read.
      const reasonWith = (older: string) =>
        `b speaks protocol version ${least} to ${latest}, and ${older} ${old.latest}: upgrade ${older} to release ${release} first`;
      const reason = reasonWith('the connecting node');
      expect([a.seen.lost, b.seen.lost]).toEqual([[`refused: ${reason}`], [`refused: ${reasonWith('a')}`]]);
      expect([a.seen.tooOld, b.seen.tooOld[0]]).toEqual([[], 'a']);
      expect(await a.transport.identify({ host: HOST, port: ports.b })).toBeUndefined();
      expect(a.logger.lines.at(-1)?.fields.reason).toBe(reason);
    },
  );
});
