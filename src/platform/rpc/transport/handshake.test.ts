import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { nodeId } from '../../../core/ids.ts';
import { PROTOCOL_VERSION } from '../protocol.ts';
import {
  checkHello,
  checkReply,
  encodeAcceptance,
  encodeHello,
  encodeRejection,
  HANDSHAKE_BYTES_MAX,
  type Identity,
  NO_CLUSTER,
  type Rejected,
} from './handshake.ts';

const A = nodeId('a');
const B = nodeId('b');
const address = { host: 'h', port: 9081 };
const identity = (changes: Partial<Identity> = {}): Identity => {
  return { cluster: 'test', node: A, address, runId: new Uint8Array(16).fill(7), ...NO_CLUSTER, ...changes };
};
const self = identity({ node: B });
const counterpart = {
  from: A,
  clusterIdentity: NO_CLUSTER.clusterIdentity,
  runId: new Uint8Array(16).fill(7),
  version: PROTOCOL_VERSION,
};
const of = (clusterId: string, ...recoveries: number[]) => ({ clusterIdentity: { clusterId, recoveries } });
const knowsA = (node: string) => node === A;

describe('a hello', () => {
  it('is welcome from a peer of the same cluster that means this node', () => {
    const verdict = checkHello(encodeHello(identity(), B), self, knowsA);
    expect(verdict).toEqual({ kind: 'welcome', purpose: 'peer', address, ...counterpart });
    expect(checkHello(encodeHello(identity(), B, 'identify'), self, knowsA)).toEqual({
      ...verdict,
      purpose: 'identify',
    });
  });

  it.each([
    ['another cluster', encodeHello(identity({ cluster: 'other' }), B), 'b belongs to cluster test, not other'],
    ['another node', encodeHello(identity(), nodeId('c')), 'this is b, not c'],
    ['its own name', encodeHello(identity({ node: B }), B), 'both sides are b'],
    [
      'the return of a visit that this node did not make',
      encodeHello(identity({ node: nodeId('x') }), B, 'guest'),
      'b does not know a peer x',
    ],
  ])('is refused when it comes with %s, and the reason names both sides', (_what, hello, reason) => {
    expect(checkHello(hello, self, knowsA)).toEqual({ kind: 'refused', reason });
  });

  it('is refused when the data folders belong to two clusters, and the reason names both', () => {
    const reason = 'the data folders of b and a belong to two clusters, both named test: two and one';
    for (const isConfirmed of [true, false]) {
      const host = { ...self, ...of('two'), isConfirmed };
      const verdict = checkHello(encodeHello(identity(of('one')), B), host, knowsA);
      const rejection = { cause: 'foreign', isConfirmed, reason };
      expect(verdict).toEqual({ kind: 'refused', reason, rejection });
      expect(checkReply(encodeRejection(host, verdict as Rejected), identity(of('one')), B)).toEqual(verdict);
    }
  });

  it('is welcome where either side belongs to no cluster yet', () => {
    for (const [dialer, host] of [
      [identity(of('one')), self],
      [identity(), { ...self, ...of('one') }],
    ] as const) {
      expect(checkHello(encodeHello(dialer, B), host, knowsA)).toMatchObject({
        kind: 'welcome',
        clusterIdentity: dialer.clusterIdentity,
      });
    }
  });

  it('tells a node of the metadata group that a recovery has replaced, and not one of the recovered group', () => {
    const [before, after] = [of('one'), of('one', 7)];
    const toOld = checkHello(encodeHello(identity(before), B), { ...self, ...after }, knowsA);
    expect(toOld).toMatchObject({ kind: 'refused', rejection: { cause: 'outdated' } });
    const toNew = checkHello(encodeHello(identity(after), B), { ...self, ...before }, knowsA);
    expect(toNew.kind).toBe('refused');
    expect(toNew).not.toHaveProperty('rejection');
  });

  it('is welcome from a node that is no peer, which says where it can be dialed', () => {
    const hello = encodeHello(identity({ node: nodeId('x') }), B);
    expect(checkHello(hello, self, knowsA)).toMatchObject({ kind: 'welcome', from: 'x', address });
    for (const nowhere of [
      { host: '', port: 1 },
      { host: 'h', port: 0 },
      { host: 'h', port: 65_536 },
    ])
      expect(checkHello(encodeHello(identity({ address: nowhere }), B), self, knowsA).kind).toBe('garbage');
  });

  it('that asks who is there is answered wherever the data folders belong, if it names no node', () => {
    const asking: Identity = { ...identity(of('one')), node: nodeId('x') };
    const host = { ...self, ...of('two') };
    expect(checkHello(encodeHello(asking, undefined, 'identify'), host, knowsA).kind).toBe('welcome');
    expect(checkReply(encodeAcceptance(host), asking, undefined)).toMatchObject({ kind: 'accepted', from: B });
    expect(checkHello(encodeHello(asking, B, 'identify'), host, knowsA).kind).toBe('refused');
  });

  it('is garbage when it is cut or has a byte too many', () => {
    const hello = encodeHello(identity(), B);
    for (let length = 0; length < hello.length; length++) {
      expect(checkHello(hello.subarray(0, length), self, knowsA).kind).toBe('garbage');
    }
    expect(checkHello(Buffer.concat([hello, Buffer.of(0)]), self, knowsA).kind).toBe('garbage');
  });

  it('of random bytes is garbage, never an exception', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 100 }), (bytes) => {
        expect(checkHello(bytes, self, knowsA).kind).toBe('garbage');
        expect(checkReply(bytes, self, A).kind).toBe('garbage');
      }),
    );
  });
});

describe('an answer', () => {
  it('of the node that was dialed is accepted', () => {
    const verdict = checkReply(encodeAcceptance(identity()), self, A);
    expect(verdict).toEqual({ kind: 'accepted', ...counterpart });
  });

  it('of another node or another cluster is not', () => {
    const other = checkReply(encodeAcceptance(identity({ node: nodeId('c') })), self, A);
    expect(other).toEqual({ kind: 'refused', reason: 'a was dialed, but c answered' });
    const elsewhere = checkReply(encodeAcceptance(identity({ cluster: 'other' })), self, A);
    expect(elsewhere).toEqual({ kind: 'refused', reason: 'a belongs to cluster other, not test' });
  });

  it('that refuses stays within the limit of a handshake, however long the reason', () => {
    const rejection = encodeRejection(self, { reason: '\u{1f511}'.repeat(5_000) });
    expect(rejection.length).toBeLessThanOrEqual(HANDSHAKE_BYTES_MAX);
    expect(checkReply(rejection, self, A).kind).toBe('refused');
  });
});
