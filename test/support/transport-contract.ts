import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type NodeId, nodeId } from '../../src/core/ids.ts';
import type { PeerAddress, PeerRejection, Transport, TransportReceiver } from '../../src/platform/contracts/ports.ts';

/** What an implementation provides for the suite. */
export interface ContractNetwork {
  /** The maximum size of a peer's queue. Small enough for a test to fill it. */
  readonly queueBytesMax: number;
  /** A new run of `node`, reachable at the address of its earlier ones, or at another one (`hasMoved`). */
  transport(node: NodeId, hasMoved?: boolean): Promise<Transport>;
  addresses(): ReadonlyMap<NodeId, PeerAddress>;
  /** An address on which no process listens. */
  unusedAddress(): Promise<PeerAddress>;
  /** Lets the network's time pass until the condition holds. */
  until(condition: () => boolean): Promise<void>;
  close(): Promise<void>;
}

interface TestNode {
  readonly transport: Transport;
  readonly seen: Recorder;
}

const A = nodeId('a');
const B = nodeId('b');

/** The contract of the Transport port, which every implementation passes. */
export function transportContract(name: string, makeNetwork: () => Promise<ContractNetwork>): void {
  describe(`${name} as a transport`, () => {
    let network: ContractNetwork;
    let running: Transport[];

    beforeEach(async () => {
      network = await makeNetwork();
      running = [];
    });
    afterEach(async () => {
      await Promise.all(running.map((transport) => transport.stop()));
      await network.close();
    });

    const start = async (id: NodeId, hasMoved = false): Promise<TestNode> => {
      const transport = await network.transport(id, hasMoved);
      const seen = new Recorder();
      await transport.start(seen);
      running.push(transport);
      return { transport, seen };
    };
    const all = () => new Map([...network.addresses()].map(([node, address]) => [node, [address]]));
    const addressOf = (node: NodeId): PeerAddress => {
      const address = network.addresses().get(node);
      if (address === undefined) throw new Error(`${node} was never started`);
      return address;
    };
    const join = (...nodes: readonly TestNode[]) => {
      for (const { transport } of nodes) transport.setPeers(all());
    };
    const pair = async () => {
      const [a, b] = [await start(A), await start(B)];
      join(a, b);
      await network.until(() => a.seen.isConnected() && b.seen.isConnected());
      return { a, b };
    };

    it('delivers messages whole, unchanged and in order, with the name of their sender', async () => {
      const { a, b } = await pair();
      const messages = [0, 1, 150, 70_000, 3].map((length, index) => bytes(length, index));
      for (const message of messages) expect(a.transport.send(B, message)).toBe('sent');
      await network.until(() => b.seen.messages.length === messages.length);
      expect(b.seen.messages.map(({ from }) => from)).toEqual(messages.map(() => A));
      expect(b.seen.messages.map(({ message }) => Uint8Array.from(message))).toEqual(messages);
      expect(a.seen.messages).toEqual([]);
    });

    it('takes a copy: the sender may reuse its buffer at once', async () => {
      const { a, b } = await pair();
      for (const message of [bytes(10, 1), bytes(100_000, 1), Buffer.alloc(11, 1), Buffer.alloc(100_001, 1)]) {
        a.transport.send(B, message);
        message.fill(0xff);
      }
      await network.until(() => b.seen.messages.length === 4);
      for (const { message } of b.seen.messages) expect(Uint8Array.from(message)).toEqual(bytes(message.length, 1));
    });

    it('keeps a received message unchanged while further ones arrive', async () => {
      const { a, b } = await pair();
      for (let round = 1; round <= 100; round++) {
        a.transport.send(B, bytes(200, round));
        await network.until(() => b.seen.messages.length === round);
      }
      expect(b.seen.messages.map(({ message }) => message[0])).toEqual(
        Array.from({ length: 100 }, (_, index) => index + 1),
      );
    });

    it('delivers in a turn of its own, never from within send', async () => {
      const { a, b } = await pair();
      a.transport.send(B, bytes(5, 1));
      expect(b.seen.messages).toEqual([]);
      await network.until(() => b.seen.messages.length === 1);
    });

    it('refuses to send to a node that is no peer, to itself, and before it is connected', async () => {
      const a = await start(A);
      expect(a.transport.send(B, bytes(1, 1))).toBe('disconnected');
      a.transport.setPeers(new Map([[B, [await network.unusedAddress()]]]));
      expect(a.transport.send(B, bytes(1, 1))).toBe('disconnected');
      expect(a.transport.send(A, bytes(1, 1))).toBe('disconnected');
    });

    it('dials a node that has dialed it without being a peer, until that one has other peers', async () => {
      const [a, b] = [await start(A), await start(B)];
      join(b);
      await network.until(() => a.seen.isConnected() && b.seen.isConnected());
      expect(a.transport.send(B, bytes(1, 1))).toBe('sent');
      expect(b.transport.send(A, bytes(2, 2))).toBe('sent');
      await network.until(() => b.seen.messages.length === 1 && a.seen.messages.length === 1);
      b.transport.setPeers(new Map());
      await network.until(() => !a.seen.isConnected() && !b.seen.isConnected());
      expect(a.transport.send(B, bytes(1, 1))).toBe('disconnected');
      expect(a.seen.events).toEqual(['connected b', 'disconnected b']);
    });

    it('stays connected to such a node when it becomes a peer', async () => {
      const [a, b] = [await start(A), await start(B)];
      join(b);
      await network.until(() => a.seen.isConnected() && b.seen.isConnected());
      join(a);
      a.transport.send(B, bytes(1, 1));
      await network.until(() => b.seen.messages.length === 1);
      expect([a.seen.events, b.seen.events]).toEqual([['connected b'], ['connected a']]);
    });

    it('finds a peer that has moved, once that has dialed it', async () => {
      const { a, b } = await pair();
      await b.transport.stop();
      await network.until(() => !a.seen.isConnected());
      const moved = await start(B, true);
      moved.transport.setPeers(new Map([[A, [addressOf(A)]]]));
      await network.until(() => a.seen.isConnected() && moved.seen.isConnected());
      a.transport.send(B, bytes(1, 1));
      await network.until(() => moved.seen.messages.length === 1);
    });

    it('tries the addresses of a peer in turn', async () => {
      const [a, b] = [await start(A), await start(B)];
      join(b);
      const nowhere = await network.unusedAddress();
      a.transport.setPeers(new Map([[B, [nowhere, addressOf(A), addressOf(B)]]]));
      await network.until(() => a.seen.isConnected() && b.seen.isConnected());
      expect(a.seen.events).toEqual(['connected b']);
    });

    it('keeps a connection when the peer is known under further addresses, and when that of the connection is forgotten', async () => {
      const { a, b } = await pair();
      const nowhere = await network.unusedAddress();
      a.transport.setPeers(new Map([[B, [nowhere, addressOf(B)]]]));
      a.transport.send(B, bytes(1, 1));
      await network.until(() => b.seen.messages.length === 1);
      a.transport.setPeers(new Map([[B, [nowhere]]]));
      a.transport.send(B, bytes(1, 1));
      await network.until(() => b.seen.messages.length === 2);
      expect(a.seen.events).toEqual(['connected b']);
    });

    it('dials a peer that it could not find as soon as it is told another address', async () => {
      const [a, b] = [await start(A), await start(B)];
      join(b);
      a.transport.setPeers(new Map([[B, [await network.unusedAddress()]]]));
      a.transport.setPeers(new Map([[B, [addressOf(B)]]]));
      await network.until(() => a.seen.isConnected());
    });

    it('says who answers at an address, whether it is a peer or not', async () => {
      const a = await start(A);
      await start(B);
      const replies: (NodeId | undefined)[] = [];
      const ask = async (address: PeerAddress) => replies.push(await a.transport.identify(address));
      for (const address of [addressOf(B), addressOf(A), await network.unusedAddress()]) {
        const before = replies.length;
        void ask(address);
        await network.until(() => replies.length > before);
      }
      expect(replies).toEqual([B, A, undefined]);
      expect(a.seen.events).toEqual([]);
    });

    it('says when a peer has gone, and connects again when it is back', async () => {
      const { a, b } = await pair();
      await b.transport.stop();
      await network.until(() => !a.seen.isConnected());
      expect(a.seen.events).toContain('disconnected b');
      expect(a.transport.send(B, bytes(1, 1))).toBe('disconnected');
      const again = await start(B);
      join(again);
      await network.until(() => a.seen.isConnected() && again.seen.isConnected());
      a.transport.send(B, bytes(7, 7));
      again.transport.send(A, bytes(8, 8));
      await network.until(() => again.seen.messages.length === 1 && a.seen.messages.length === 1);
    });

    it('lets go of a node when neither is a peer of the other any more', async () => {
      const { a, b } = await pair();
      a.transport.setPeers(new Map());
      expect(a.transport.send(B, bytes(1, 1))).toBe('disconnected');
      b.transport.setPeers(new Map());
      await network.until(() => !a.seen.isConnected() && !b.seen.isConnected());
      expect(a.seen.events).toEqual(['connected b', 'disconnected b']);
    });

    it('keeps nodes of two clusters apart, and says which of them is confirmed', async () => {
      const [a, b] = [await start(A), await start(B)];
      a.transport.setClusterIdentity({ clusterId: 'one', recoveries: [] }, true);
      b.transport.setClusterIdentity({ clusterId: 'two', recoveries: [] }, false);
      join(a, b);
      await network.until(() => a.seen.events.length > 0 && b.seen.events.length > 0);
      expect([a.seen.events[0], b.seen.events[0]]).toEqual(['foreign to b', 'surely foreign to a']);
      expect(a.transport.send(B, bytes(1, 1))).toBe('disconnected');
      expect(b.transport.send(A, bytes(1, 1))).toBe('disconnected');
    });

    it('lets a node that belongs to no cluster yet speak to anybody, until it belongs to another', async () => {
      const [a, b] = [await start(A), await start(B)];
      a.transport.setClusterIdentity({ clusterId: 'one', recoveries: [] }, true);
      join(a, b);
      await network.until(() => a.seen.isConnected() && b.seen.isConnected());
      b.transport.setClusterIdentity({ clusterId: 'one', recoveries: [] }, false);
      a.transport.send(B, bytes(1, 1));
      await network.until(() => a.seen.isConnected() && b.seen.isConnected());
      b.transport.setClusterIdentity({ clusterId: 'two', recoveries: [] }, false);
      b.transport.send(A, bytes(2, 2));
      await network.until(() => !a.seen.isConnected() && b.seen.events.includes('surely foreign to a'));
      expect(a.seen.messages).toEqual([]);
    });

    it('bounds what is queued for a peer, and takes messages again once the queue has drained', async () => {
      const { a, b } = await pair();
      const message = bytes(Math.floor(network.queueBytesMax / 10), 1);
      let sent = 0;
      while (a.transport.send(B, message) === 'sent') sent++;
      expect(sent).toBeGreaterThanOrEqual(9);
      expect(sent).toBeLessThanOrEqual(10);
      await network.until(() => b.seen.messages.length === sent);
      await network.until(() => a.transport.send(B, message) === 'sent');
    });

    it('hands on what was sent before it stopped', async () => {
      const { a, b } = await pair();
      for (let index = 0; index < 50; index++) a.transport.send(B, bytes(1_000, index));
      await a.transport.stop();
      await network.until(() => b.seen.messages.length === 50);
    });

    it('is silent once stopped, and sends nothing', async () => {
      const { a, b } = await pair();
      b.transport.send(A, bytes(1, 1));
      const stopped = a.transport.stop();
      const before = a.seen.events.length;
      expect(a.transport.send(B, bytes(1, 1))).toBe('disconnected');
      await stopped;
      await network.until(() => !b.seen.isConnected());
      expect(a.seen.messages).toEqual([]);
      expect(a.seen.events).toHaveLength(before);
      await a.transport.stop();
    });
  });
}

class Recorder implements TransportReceiver {
  readonly messages: { readonly from: NodeId; readonly message: Uint8Array }[] = [];
  readonly events: string[] = [];
  private readonly peers = new Set<NodeId>();

  received(from: NodeId, message: Uint8Array): void {
    this.messages.push({ from, message });
  }

  connected(peer: NodeId): void {
    this.events.push(`connected ${peer}`);
    this.peers.add(peer);
  }

  disconnected(peer: NodeId): void {
    if (this.peers.delete(peer)) this.events.push(`disconnected ${peer}`);
  }

  rejected(peer: NodeId, { cause: grounds, isConfirmed }: PeerRejection): void {
    const event = `${isConfirmed ? 'surely ' : ''}${grounds} to ${peer}`;
    if (!this.events.includes(event)) this.events.push(event);
  }

  isConnected(): boolean {
    return this.peers.size > 0;
  }
}

function bytes(length: number, fill: number): Uint8Array {
  return new Uint8Array(length).fill(fill);
}
