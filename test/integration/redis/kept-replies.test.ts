import { afterEach, describe, expect, it } from 'vitest';
import { readReplies } from '../../../src/features/linearizable/acceptor/kept-replies.ts';
import type { WriteResult } from '../../../src/replication/coordinator/api.ts';
import { readAddress } from '../../../src/replication/replica/messages/key-address.ts';
import { updateOf } from '../../../src/server/redis/keys/update.ts';
import { repliesOf } from '../../../src/server/redis/keys/update-replies.ts';
import { encodeReply, Publishing } from '../../../src/server/redis/protocol/reply.ts';
import { LUA_COMMANDS } from '../../../src/server/redis/scripts/lua-command.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { itemAt, itemsUpTo, LargeList } from '../../support/large-lists.ts';
import { isReply, requestMethod, requestOf } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { type RedisCommand, redisUpdate } from '../../support/redis-updates.ts';
import { put } from '../../support/requests.ts';

const MIB = 1024 * 1024;
const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;

let cluster: InProcessCluster;
let list: LargeList;
/** The owners of the list, with its proposer first, and then the other nodes. */
let nodes: readonly [string, string, string, string, string];

async function start(count: number, n = 3, items: readonly string[] = ['a', 'b', 'c', 'd']): Promise<void> {
  cluster = new InProcessCluster({ nodes: count, n, partitions: 8 });
  await cluster.start();
  list = new LargeList(cluster);
  await list.createBucket();
  const owners = cluster.node('n1').api.ringOf(list.bucket, list.key).preferenceList.slice(0, n);
  nodes = [...new Set([...owners, ...cluster.ids])] as unknown as typeof nodes;
  await list.send(nodes[0], ['RPUSH', ...items]);
  await cluster.pass(100);
}

afterEach(() => expect([...cluster.fatal]).toEqual([]));

const write = (node: string, change = redisUpdate([['LPOP']])): Promise<WriteResult> =>
  cluster.node(node).api.keys.write(put(list.key, '', { bucket: list.bucket, change, timeoutMs: 5000 }));

/** Returns the replies as RESP. */
async function send(node: string, ...commands: readonly RedisCommand[]): Promise<string> {
  const replies = repliesOf(await write(node, redisUpdate(commands)), commands.length);
  return replies.map((reply) => encodeReply(reply, 2)).join('');
}

/** Of the proposer's messages, only its prepares arrive, and its accepts for these owners. Counts the latter. */
function letOnlyAcceptsReach(...owners: readonly string[]): () => number {
  let count = 0;
  cluster.loses = (from, to, message) => {
    if (from !== nodes[0] || requestMethod(message) === METHOD.promise) return false;
    const arrives = owners.includes(to) && requestMethod(message) === METHOD.accept;
    count += Number(arrives);
    return !arrives;
  };
  return () => count;
}

/** Kills the proposer as soon as its proposal of the requests is on its way to these owners. */
async function killedAfterProposal<T>(owners: readonly string[], request: () => Promise<T>): Promise<T> {
  const accepts = letOnlyAcceptsReach(...owners);
  const result = request();
  await cluster.until(() => accepts() >= owners.length, 'the proposal');
  await cluster.crash(nodes[0]);
  return cluster.settle(result);
}

describe('a pop whose proposer is killed returns its item', () => {
  it.each([
    ['both other owners have the proposal', [1, 2]],
    ['only the client’s node has it', [1]],
    ['only the third owner has it', [2]],
  ])('if %s', async (_, reached) => {
    await start(3);
    const owners = reached.map((at) => nodes[at] ?? '');
    expect(await killedAfterProposal(owners, () => send(nodes[1], ['LPOP']))).toBe(bulk('a'));
    expect(await list.items(nodes[1])).toEqual(['b', 'c', 'd']);
  });

  it('if it was the last', async () => {
    await start(3, 3, ['a']);
    expect(await killedAfterProposal([nodes[2]], () => send(nodes[1], ['LPOP']))).toBe(bulk('a'));
    expect(await list.items(nodes[1])).toEqual([]);
  });

  it('from a paged list', async () => {
    await start(3, 3, itemsUpTo(200));
    expect(list.pagesAt(nodes[0])).not.toEqual([]);
    expect(await killedAfterProposal([nodes[2]], () => send(nodes[1], ['LPOP']))).toBe(bulk(itemAt(0)));
  });

  it('at a node that is no owner', async () => {
    await start(5);
    expect(await killedAfterProposal([nodes[2]], () => send(nodes[4], ['LPOP']))).toBe(bulk('a'));
  });

  it('with two of five owners down', async () => {
    await start(5, 5);
    await cluster.crash(nodes[1]);
    expect(await killedAfterProposal([nodes[3], nodes[4]], () => send(nodes[2], ['LPOP']))).toBe(bulk('a'));
    expect(await list.items(nodes[2])).toEqual(['b', 'c', 'd']);
  });

  it('at a node that has just returned', async () => {
    await start(3);
    await cluster.crash(nodes[1]);
    await list.send(nodes[0], ['LPOP']);
    await cluster.start([nodes[1]]);
    await cluster.pass(2000);
    await list.send(nodes[0], ['RPUSH', 'e']);
    expect(await killedAfterProposal([nodes[2]], () => send(nodes[1], ['LPOP']))).toBe(bulk('b'));
  });

  it('if the disks of the other owners are full', async () => {
    await start(3);
    for (const id of nodes.slice(1)) cluster.disk(id).freeBytes = 30 * MIB;
    await cluster.pass(2000);
    await expect(list.send(nodes[1], ['RPUSH', 'e'])).rejects.toMatchObject({ code: 'disk-full' });
    expect(await killedAfterProposal([nodes[2]], () => send(nodes[1], ['LPOP']))).toBe(bulk('a'));
  });

  it('if the owners that have the proposal have got it from the next proposer', async () => {
    await start(5, 5);
    const [first, second, , , last] = nodes;
    let isProposedAgain = false;
    // The first proposal reaches only the second owner, whose replies to the client's node are lost.
    cluster.loses = (from, to, message) => {
      isProposedAgain ||= from === second && requestMethod(message) === METHOD.accept;
      return from === first ? to !== second : from === second && to === last && isReply(message);
    };
    const popped = send(last, ['LPOP']);
    await cluster.until(() => isProposedAgain, 'the next proposal');
    await Promise.all([cluster.crash(first), cluster.crash(second)]);
    expect(await cluster.settle(popped)).toBe(bulk('a'));
  });

  it('if only a promise has brought the proposal to another owner', async () => {
    await start(3);
    const [proposer, second, third] = nodes;
    let [isProposed, isTakenOver] = [false, false];
    // The client's node hears nothing from the proposer, and the next one needs the proposer's promise.
    cluster.loses = (from, to, message) => {
      const method = requestMethod(message);
      isProposed ||= from === proposer && method === METHOD.accept;
      isTakenOver ||= from === second && method === METHOD.accept;
      if (from === proposer) return to === third || method === METHOD.accept;
      return !isTakenOver && from === second && to === third && method === METHOD.promise;
    };
    const popped = send(third, ['LPOP']);
    await cluster.until(() => isTakenOver, 'the next proposal');
    await cluster.crash(proposer);
    expect([isProposed, await cluster.settle(popped)]).toEqual([true, bulk('a')]);
  });
});

describe('with a proposer that reaches one owner but no client', () => {
  it('each of many pops gets its own item, however many writes follow', async () => {
    const items = Array.from({ length: 300 }, (_, index) => `job${index}`);
    await start(5, 3, items);
    const [proposer, , third, ...others] = nodes;
    // The next proposer misses all these versions.
    cluster.loses = (from, to) => from === proposer && to !== third;
    const popInTurn = async (node: string) => [await send(node, ['LPOP']), await send(node, ['LPOP'])];
    const pops = Array.from({ length: 100 }, (_, index) => popInTurn(others[index % 2] ?? ''));
    const popped = (await cluster.settle(Promise.all(pops))).flat();
    expect(popped.toSorted()).toEqual(items.slice(0, 200).map(bulk).toSorted());
  });

  it('a transaction gets all of its replies', async () => {
    await start(3);
    letOnlyAcceptsReach(nodes[2]);
    const replies = await cluster.settle(send(nodes[1], ['LPOP'], ['RPOP'], ['LLEN']));
    expect(replies).toBe(`${bulk('a')}${bulk('d')}:2\r\n`);
  });

  it('a script keeps its messages, even if its reply fits in a receipt', async () => {
    await start(3);
    letOnlyAcceptsReach(nodes[1], nodes[2]);
    const command = LUA_COMMANDS.get('EVAL');
    if (command === undefined) throw new Error('there is no EVAL');
    const script = "redis.call('PUBLISH', 'taken', redis.call('LPOP', KEYS[1])) return 1";
    const change = updateOf([{ name: 'EVAL', command, args: [script, list.key] }], { version: 2, seed: 0 }, 1000);
    const [reply] = repliesOf(await cluster.settle(write(nodes[1], change)), 1);
    expect(reply).toBeInstanceOf(Publishing);
  });

  it('pops get their items even if these are too large for one round', async () => {
    const item = 'x'.repeat(MIB / 2);
    await start(3, 3, [item]);
    for (let count = 1; count < 60; count++) await list.send(nodes[0], ['RPUSH', item]);
    const [proposer, second, third] = nodes;
    cluster.loses = (from, to) => from === proposer && to === third;
    const first = send(third, ['RPUSH', 'last']);
    const pops = [1, 2, 3].map(() => send(third, ['LPOP', '20']));
    const expected = `*20\r\n${bulk(item).repeat(20)}`;
    await cluster.settle(first);
    expect((await cluster.settle(Promise.all(pops))).map((reply) => reply === expected)).toEqual([true, true, true]);
    expect(await list.items(second)).toEqual(['last']);
  });
});

it('a pop does not wait for a paused proposer, which takes no second item when it resumes', async () => {
  await start(3);
  const accepts = letOnlyAcceptsReach(nodes[1], nodes[2]);
  const popped = send(nodes[1], ['LPOP']);
  await cluster.until(() => accepts() === 2, 'the proposal');
  cluster.pause(nodes[0]);
  expect(await cluster.settle(popped, 1000)).toBe(bulk('a'));
  cluster.loses = () => false;
  cluster.resume(nodes[0]);
  await cluster.pass(2000);
  expect(await list.items(nodes[0])).toEqual(['b', 'c', 'd']);
});

it('replies need no messages of their own, and travel only if they do not fit in a receipt', async () => {
  await start(3);
  const sent: (number | string)[] = [];
  cluster.loses = (_from, _to, message) => {
    const request = requestOf(message);
    if (request?.method === METHOD.promise) sent.push('prepare');
    if (request?.method !== METHOD.accept) return false;
    readAddress(request.body);
    sent.push(readReplies(request.body)?.replies.length ?? 0);
    return false;
  };
  for (const command of [['RPUSH', 'e'], ['LPOP'], ['LPOP'], ['LSET', '0', 'x']] as const)
    await list.send(nodes[1], command);
  expect(sent).toEqual([0, 0, 1, 1, 1, 1, 0, 0]);
});
