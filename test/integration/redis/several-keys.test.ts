/** A command on several keys that reports no change has left none. */
import { beforeEach, expect, it } from 'vitest';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

let cluster: InProcessCluster;
const send = async (line: string, id = 'n2'): Promise<string> =>
  (await connectRedis(cluster, id)(...line.split(' ')))
    .replace(/\$\d+\r\n/g, '')
    .replaceAll('\r\n', ' ')
    .trim();
const ask = (line: string, id?: string): Promise<string> => cluster.settle(send(line, id));

beforeEach(async () => {
  cluster = new InProcessCluster({ partitions: 2 });
  await cluster.start();
  await ask('SADD from x');
  await cluster.pass(50);
});

/** Runs the step before each write that n1 coordinates. */
function beforeWrites(step: (key: string) => Promise<void>): void {
  const { keys } = cluster.node('n1').api;
  const write = keys.write.bind(keys);
  keys.write = (request) => step(request.key).then(() => write(request));
  keys.writeAll = (requests) => requests.map(keys.write);
}

const STUCK = /^-ERR .* the destination may keep a copy/;

it.each([
  ['SMOVE from to x', [[], ['SMOVE from other x']], /^:0/, '*0'],
  ['SMOVE from to x', [[], ['SMOVE from other x', 'SADD to y']], STUCK, '*2 x y'],
  ['SMOVE from to x', [[], ['SMOVE from other x'], ['SADD to y']], STUCK, '*2 x y'],
  ['SMOVE from to x', [[], ['SADD from z', 'SADD to y'], [], ['SREM from x']], STUCK, '*2 x y'],
  ['SMOVE from to x', [[], ['SADD from z'], ['SADD to y', 'SREM from x']], STUCK, '*2 x y'],
  ['SMOVE from to x', [[], ['SADD from z'], [], ['SREM from x']], /^:0/, '*0'],
  ['SMOVE from to x', [[], ['SADD from z', 'SADD to y']], /^:1/, '*2 x y'],
  ['SMOVE from to x', [[], ['SMOVE from to x']], STUCK, '*1 x'],
  ['SMOVE from to x', [['SADD to x'], [], ['SREM from x', 'SADD to y']], /^:0/, '*2 x y'],
  ['SMOVE from to x', [[], ['SMOVE to from x']], /^:1/, '*1 x'],
  ['SMOVE from to x', [[], ['SET from text']], /^-WRONGTYPE/, '*0'],
  ['RENAME from to', [[], ['DEL from']], /^-ERR no such key/, '*0'],
  ['RENAME from to', [[], ['DEL from', 'SADD to y']], STUCK, '*2 x y'],
  ['RENAMENX from to', [[], ['SADD from z', 'SADD to y']], STUCK, '*2 x y'],
  ['RENAMENX from to', [['SADD to y']], /^:0/, '*1 y'],
])('%s, with %j before its writes, replies %s', async (line, others, reply, members) => {
  const left = [...others];
  beforeWrites(async () => {
    for (const other of left.shift() ?? []) await send(other);
  });
  expect(await ask(line, 'n1')).toMatch(reply);
  expect(await ask('SMEMBERS to')).toBe(members);
});

it('workers that claim the same members get no errors, and each member once', async () => {
  const jobs = Array.from({ length: 30 }, (_, index) => `job${index}`);
  await ask(`SADD from ${jobs.join(' ')}`);
  const replies: string[] = [];
  const work = async (id: string, index: number) => {
    for (const job of index % 2 === 0 ? jobs : jobs.toReversed()) replies.push(await send(`SMOVE from to ${job}`, id));
  };
  await cluster.settle(Promise.all([...cluster.ids, ...cluster.ids].map(work)));
  expect(replies.filter((reply) => reply !== ':0')).toEqual(jobs.map(() => ':1'));
});

it.each([
  ['MSET refused 1 other 2', '-ERR'],
  ['DEL refused from', '-ERR'],
  ['UNLINK from refused', '-ERR'],
  ['FLUSHDB', '-ERR'],
  ['DEL refused missing', '-TRYAGAIN'],
  ['MSET refused 1 refused2 2', '-TRYAGAIN'],
])('%s replies %s if a key is refused', async (line, code) => {
  await ask('SET refused 0');
  beforeWrites(async (key) => {
    if (key.startsWith('refused')) throw new StoreError('quorum-impossible', 'no owners', { outcome: 'not_applied' });
  });
  expect((await ask(line, 'n1')).split(' ')[0]).toBe(code);
});
