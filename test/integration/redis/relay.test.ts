import { beforeEach, expect, it } from 'vitest';
import { WAIT_MS } from '../../../src/server/redis/pubsub/peer-link.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';

let cluster: InProcessCluster;
/** The texts that have reached each node, which has one subscriber. */
let received: Record<string, string[]>;

function subscribe(id: string): void {
  const texts: string[] = [];
  received[id] = texts;
  cluster.node(id).redis.relay.subscriptions.add('redis', 'channel', 'news', {
    receive: (encoded) => texts.push(encoded(2).split('\r\n').at(-2) ?? '') > 0,
  });
}

beforeEach(async () => {
  cluster = new InProcessCluster({ partitions: 2 });
  await cluster.start();
  await cluster.pass(500);
  received = {};
  for (const id of cluster.ids) subscribe(id);
});

const relay = () => cluster.node('n1').redis.relay;
const publish = (text: string) => relay().publish('redis', [{ kind: 'channel', channel: 'news', text }]);
const census = () => cluster.settle(relay().census({ bucket: 'redis', kind: 'channel', names: [], pattern: '*' }));
const numbers = (count: number) => Array.from({ length: count }, (_, i) => String(i));

/** The virtual time that a message takes. */
async function waitedMs(text: string): Promise<number> {
  const startMs = cluster.clock.monotonicMs();
  await cluster.settle(publish(text));
  return cluster.clock.monotonicMs() - startMs;
}

it('passes messages to every node in order, and counts all receivers', async () => {
  const counts = await cluster.settle(Promise.all(numbers(500).map(publish)));
  expect(new Set(counts.flat())).toEqual(new Set([3]));
  expect(received).toEqual({ n1: numbers(500), n2: numbers(500), n3: numbers(500) });
  expect(await census()).toEqual(new Map([['news', 3]]));
});

it('waits once for a node that stands still, which gets its messages later', async () => {
  cluster.pause('n3');
  const [first = 0, ...later] = [await waitedMs('0'), await waitedMs('1'), await waitedMs('2')];
  expect([first >= WAIT_MS, later.every((ms) => ms < 10)]).toEqual([true, true]);
  await cluster.settle(Promise.all(numbers(100).slice(3).map(publish)));
  cluster.resume('n3');
  await cluster.pass(100);
  expect([received.n3, relay().dropped]).toEqual([numbers(100), 0]);
});

it('stops waiting for a node that is always slow', async () => {
  cluster.loses = (from, to, message) => {
    if (to !== 'n3' || requestMethod(message) !== METHOD.publish || isLate.has(message)) return false;
    const copy = Uint8Array.from(message);
    isLate.add(copy);
    cluster.clock.after(50, () => cluster.send(from, to, copy));
    return true;
  };
  const isLate = new WeakSet<Uint8Array>();
  const waits: number[] = [];
  for (const text of numbers(10)) waits.push(await waitedMs(text));
  expect(waits.map((ms) => ms >= 50)).toEqual([true, true, true, ...Array(7).fill(false)]);
  await cluster.pass(500);
  expect(received.n3).toEqual(numbers(10));
});

it('holds only so much for a node that takes nothing, and counts what it drops', async () => {
  cluster.pause('n3');
  const text = 'x'.repeat(2 ** 20);
  for (let i = 0; i < 30; i++) await cluster.settle(publish(text));
  expect([received.n2?.length, relay().dropped]).toEqual([30, 10]);
});

it('drops a message that a later one has overtaken, or that arrives twice', async () => {
  const held: Uint8Array[] = [];
  cluster.loses = (_from, to, message) =>
    to === 'n3' && requestMethod(message) === METHOD.publish && held.push(Uint8Array.from(message)) === 1;
  for (const text of numbers(2)) await cluster.settle(publish(text));
  cluster.loses = () => false;
  for (const message of held) cluster.send('n1', 'n3', message);
  await cluster.pass(50);
  expect(received.n3).toEqual(['1']);
});

it('goes on without a dead node, and with either side after a restart', async () => {
  await cluster.crash('n3');
  await cluster.pass(3000);
  expect([await cluster.settle(publish('lost')), await census()]).toEqual([[2], new Map([['news', 2]])]);
  await cluster.crash('n1');
  await cluster.start(['n1', 'n3']);
  await cluster.pass(500);
  subscribe('n3');
  await cluster.settle(publish('again'));
  expect([received.n2, received.n3]).toEqual([['lost', 'again'], ['again']]);
});

it('confirms a subscription only after the reply of a transaction that waits for other nodes', async () => {
  const send = connectRedis(cluster, 'n1');
  cluster.pause('n3');
  const replied: string[] = [];
  const lines = ['MULTI', 'PUBLISH news x', 'EXEC', 'SUBSCRIBE news'];
  await cluster.settle(Promise.all(lines.map((line) => send(...line.split(' ')).then(() => replied.push(line)))));
  expect(replied).toEqual(lines);
});

it('publishes the messages of a script once, whichever node runs it', async () => {
  const script = "local n = redis.call('INCR', KEYS[1]); redis.call('PUBLISH', 'news', n); return n";
  const connections = cluster.ids.map((id) => connectRedis(cluster, id));
  const runs = numbers(9).map((i) => connections[Number(i) % 3]?.('EVAL', script, '1', 'k'));
  await cluster.settle(Promise.all(runs));
  expect(received.n2?.toSorted()).toEqual(numbers(10).slice(1));
});
