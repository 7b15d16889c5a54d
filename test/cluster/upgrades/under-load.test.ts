/** A rolling upgrade of five nodes from the previous release while clients work, with one node downgraded midway. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { eventually } from '../../support/eventually.ts';
import { TestClient } from '../../support/redis-server.ts';
import { releasedProgram } from '../../support/releases.ts';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const released = await releasedProgram();
const HOUR_MS = 3_600_000;
/** The whole turns that each client makes while a node is down, and again when it is back. */
const TURNS_PER_WAIT = 10;
const IDS = ['n1', 'n2', 'n3', 'n4', 'n5'] as const;
/** Each restarts one node. Without a program, it gets this release. */
const STEPS = [['n1'], ['n2'], ['n1', released], ['n1'], ['n3'], ['n4'], ['n5']] as const;

let cluster: RealCluster;
let client: QuorateClient;
let batching: QuorateClient;
beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: IDS.length, timeouts: { drainNotice: '0ms' } });
  await cluster.start(IDS, released);
  const urls = IDS.map((id) => cluster.url(id));
  client = new QuorateClient(urls, { retryWrites: true });
  batching = new QuorateClient(urls, { retryWrites: true, batch: true });
  for (const bucket of ['locks', 'redis']) await client.bucket(bucket).configure({ conflict: 'linearizable' });
});
afterAll(() => cluster.remove());

const at = (id: string) => new QuorateClient([cluster.url(id)]);
/** In whole seconds, like the header `Expires`. */
const inHours = (hours: number) => new Date(Math.floor(Date.now() / 1000) * 1000 + hours * HOUR_MS);
const [SOON, LATE] = [inHours(1), inHours(9)];

/** The members and the expiry of a set, as each node has them. */
async function setAtEachNode(key: string): Promise<readonly unknown[]> {
  const answers = await Promise.all(IDS.map((id) => send(cluster.httpPort(id), `/v1/kv/sets/${key}?r=all`)));
  return answers.map(({ body, headers }) => [key, JSON.parse(String(body)), headers.expires]);
}

const lateSet = (key: string, members: readonly string[]) =>
  IDS.map(() => [key, members.toSorted(), LATE.toUTCString()]);

/** Its first member has an earlier expiry, to which the set must not fall back. */
async function createSet(id: string, key: string, members: readonly string[]): Promise<void> {
  await at(id).set('sets', key).add('first', { expires: SOON, w: 'all' });
  await at(id).set('sets', key).add(members, { expires: LATE, w: 'all' });
}

async function textOf(bucket: string, key: string): Promise<string> {
  const found = await client.get(bucket, key);
  return found.kind === 'value' ? found.text() : found.kind;
}

/** The Redis client's node, which must stay up. It has the previous release at first. */
let redisNode = 'n5';

const increment = async (): Promise<void> => void (await client.counter('plain', 'turns').increment());

/** Clients that wait for each response, and check it. None may get an error. */
const CLIENTS: readonly ((turn: number) => Promise<void>)[] = [
  async (turn) => {
    await client.put('plain', 'k', `${turn}`);
    expect(await textOf('plain', 'k')).toBe(`${turn}`);
    await client.delete('plain', 'k');
    expect(await textOf('plain', 'k')).toBe('missing');
  },
  async (turn) => {
    await client.bucket('configured').configure(turn % 2 === 0 ? { quotaBytes: turn + 1 } : { ttl: '1h' });
  },
  async (turn) => {
    await client.put('locks', 'k', `${turn}`, { idempotencyKey: `${turn}` });
    await client.put('locks', 'k', `${turn}`, { idempotencyKey: `${turn}` });
    expect(await textOf('locks', 'k')).toBe(`${turn}`);
  },
  async (turn) => {
    const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
    const write = (key: string, i: number) =>
      i % 10 === turn % 10 ? batching.delete('batched', key) : batching.put('batched', key, `${turn}`);
    await Promise.all(keys.map(write));
    const found = await Promise.all(keys.map((key) => batching.get('batched', key)));
    expect(found.map((one) => (one.kind === 'value' ? one.text() : one.kind))).toEqual(
      keys.map((_, i) => (i % 10 === turn % 10 ? 'missing' : `${turn}`)),
    );
  },
  increment,
  async (turn) => {
    const set = client.set('sets', 'busy');
    await set.add(`${turn}`, { expires: LATE });
    await set.remove(`${turn}`);
    expect([...(await set.get())]).toEqual(['first']);
  },
  async (turn) => {
    const redis = new TestClient(cluster.httpPort(redisNode));
    const [key, job] = [`jobs${turn % 10}`, `job${turn}`];
    try {
      expect(await redis.ask(`RPUSH ${key} ${job}`)).toBe(':1\r\n');
      expect(await redis.ask(`LPOP ${key}`)).toBe(`$${job.length}\r\n${job}\r\n`);
    } finally {
      redis.close();
    }
  },
];

it('loses no write, fails no request, and sets keep their expiry', { timeout: 1_200_000 }, async () => {
  await at('n1').set('sets', 'busy').add('first', { expires: SOON });
  const turns = CLIENTS.map(() => 0);
  let isOver = false;
  const load = Promise.all(
    CLIENTS.map(async (work, index) => {
      for (let turn = 1; !isOver; turns[index] = turn++) await work(turn);
    }),
  );
  load.catch(() => {});
  /** Each turn has a deadline of its own, so a client fails the test if it hangs, but not if it is slow. */
  const awaitTurns = async (): Promise<void> => {
    const before = [...turns];
    for (let done = 0; done <= TURNS_PER_WAIT; done++) {
      const hasAdvanced = async () => isOver || turns.every((turn, i) => turn > (before[i] ?? 0) + done);
      await Promise.race([load, eventually(hasAdvanced, { what: 'each client has made another turn' })]);
    }
  };

  /** The members of the later addition that each set still has. */
  const sets = new Map<string, string[]>();
  /** Each node creates two sets, and removes a member from every set of the first kind. */
  const changeSets = async (stage: number): Promise<void> => {
    for (const id of IDS) {
      const members = Array.from({ length: 2 + IDS.length * (STEPS.length + 1 - stage) }, (_, i) => `m${i}`);
      await createSet(id, `shrinking-${stage}-${id}`, members);
      await createSet(id, `untouched-${stage}-${id}`, ['m0', 'm1']);
      sets.set(`shrinking-${stage}-${id}`, members).set(`untouched-${stage}-${id}`, ['m0', 'm1']);
    }
    for (const [key, members] of sets) {
      if (key.startsWith('shrinking')) for (const id of IDS) await at(id).set('sets', key).remove(members.splice(-1));
      expect(await setAtEachNode(key)).toEqual(lateSet(key, ['first', ...members]));
    }
  };

  try {
    await awaitTurns();
    await changeSets(0);
    for (const [step, [id, program]] of STEPS.entries()) {
      if (id === 'n3') redisNode = 'n1';
      await cluster.kill([id], 'SIGTERM');
      await awaitTurns();
      await cluster.start([id], program);
      await awaitTurns();
      await changeSets(step + 1);
    }
  } finally {
    isOver = true;
  }
  await load;

  // Racing removals take the last members of the later addition.
  for (const key of sets.keys()) {
    await Promise.all([at('n1').set('sets', key).remove('m0'), at('n2').set('sets', key).remove('m1')]);
    expect(await setAtEachNode(key)).toEqual(lateSet(key, ['first']));
  }
  expect(await setAtEachNode('busy')).toEqual(lateSet('busy', ['first']));
  expect(await client.counter('plain', 'turns').get({ r: 'all' })).toBe(turns[CLIENTS.indexOf(increment)]);
});
