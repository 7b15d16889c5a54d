/** Every cell of the table in docs/availability.md, on real nodes. All calls go to n1. */
import { randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ClientError } from '../../../src/client/client-error.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { eventually } from '../../support/eventually.ts';
import { TestClient } from '../../support/redis-server.ts';
import { jsonOf, send } from '../support/http-request.ts';
import { launchNewcomers } from '../support/member-changes.ts';
import { RealCluster } from '../support/real-cluster.ts';

interface Outage {
  readonly members: number;
  readonly down: readonly string[];
  readonly hasLeader: boolean;
  /** The nodes that go down have weight 0: they vote, but own no key. */
  readonly sparesOwners?: boolean;
}

/** By the heading of its column. */
const OUTAGES: Readonly<Record<string, Outage>> = {
  'one node down': { members: 3, down: ['n3'], hasLeader: true },
  'two down': { members: 3, down: ['n2', 'n3'], hasLeader: false },
  // The first five members vote. All keys belong to n1, n2 and n6.
  'without a leader': { members: 6, down: ['n3', 'n4', 'n5'], hasLeader: false, sparesOwners: true },
};

interface Scene {
  readonly cluster: RealCluster;
  readonly client: QuorateClient;
  readonly token: string;
}

/** Its result is `yes`, unless it rejects, or resolves to a {@link Partly}. It can be repeated. */
type Call = (scene: Scene) => Promise<unknown>;

/** A result between `yes` and `no`. */
class Partly {
  constructor(readonly cell: string) {}
}

/** The errors that mean `no`. Others, such as timeouts on a busy machine, decide nothing. */
const REFUSAL =
  /^(quorum-impossible|no-leader|not-ready|-TRYAGAIN)\b|^conflict: .* cannot be asked whether it has keys/;

interface Quorums {
  readonly r?: 1 | 'all';
  readonly w?: 1 | 'all';
}

const fresh = () => `x${randomUUID()}`;
const TTL = { ttl: '1h' };
const only = <Name extends keyof Quorums>(name: Name, quorums: Quorums) =>
  (name in quorums ? { [name]: quorums[name] } : {}) as Pick<Quorums, Name>;

function valueCalls(quorums: Quorums): Call[] {
  const [r, w] = [only('r', quorums), only('w', quorums)];
  const batch =
    (item: Parameters<QuorateClient['batch']>[1][number]): Call =>
    async ({ client }) => {
      const [result] = await client.batch('plain', [item], quorums);
      if (result?.kind === 'failed') throw result.error;
    };
  return [
    async ({ client }) => expect((await client.get('plain', 'old', r)).kind).toBe('value'),
    ({ client }) => client.put('plain', fresh(), 'v', w),
    ({ client }) => client.delete('plain', 'deleted', w),
    batch({ op: 'get', key: 'old' }),
    batch({ op: 'put', key: 'batched', value: 'v' }),
  ];
}

function crdtCalls(quorums: Quorums): Call[] {
  const [r, w] = [only('r', quorums), only('w', quorums)];
  return [
    ({ client }) => client.counter('plain', 'counter').increment(1, w),
    ({ client }) => client.counter('plain', 'counter').get(r),
    ({ client }) => client.set('plain', 'set').add('a', w),
    ({ client }) => client.set('plain', 'set').remove('a', w),
    ({ client }) => client.set('plain', 'set').get(r),
    ({ client }) => client.map('plain', 'map').update({ name: 'a', visits: { increment: 1 } }, w),
    ({ client }) => client.map('plain', 'map').get(r),
  ];
}

const touch =
  (bucket: string, quorums: Quorums): Call =>
  async ({ client }) =>
    expect(await client.touch(bucket, 'old', { ...TTL, ...quorums })).toBeDefined();

const keyCalls = (quorums: Quorums) => [...valueCalls(quorums), ...crdtCalls(quorums), touch('touched', quorums)];

async function redis({ cluster, token }: Scene, bucket: string, command: string): Promise<void> {
  const connection = new TestClient(cluster.httpPort('n1'));
  const replies = await connection.ask(['AUTH', bucket, token], command).finally(() => connection.close());
  const error = /^-.*/m.exec(replies);
  if (error !== null) throw new Error(error[0]);
}

async function list({ client }: Scene): Promise<Partly | undefined> {
  const usual = await client.list('listed');
  const page = usual.complete ? usual : await client.list('listed', { r: 1 });
  expect([page.keys, page.complete, page.degraded]).toEqual([['old'], true, undefined]);
  return usual.complete ? undefined : new Partly('only with `r=1`');
}

async function followWrite({ client }: Scene): Promise<void> {
  const key = fresh();
  for await (const event of client.changes('followed', { signal: AbortSignal.timeout(20_000) })) {
    if (event.kind === 'change' && event.key === key) return;
    if (event.kind === 'cursor') await client.put('followed', key, 'v', { w: 1 });
  }
  throw new Error('the feed has ended without the write');
}

/** Two cursors in a row mean that the feed has nothing more to send. */
async function loadFeed({ client }: Scene): Promise<Partly | undefined> {
  let [hasKey, isIdle] = [false, false];
  for await (const event of client.changes('listed', { since: 'beginning', signal: AbortSignal.timeout(50_000) })) {
    if (event.kind === 'cursor' && hasKey && event.loaded) return undefined;
    if (event.kind === 'cursor' && hasKey && isIdle) return new Partly('waits');
    hasKey ||= event.kind === 'change';
    isIdle = event.kind === 'cursor';
  }
  throw new Error('the feed has ended');
}

async function deleteBucket({ client }: Scene): Promise<Partly | undefined> {
  try {
    const { deleting } = await client.bucket('doomed').delete();
    return deleting ? new Partly('waits') : undefined;
  } catch (error) {
    // The deletion that an earlier attempt began is complete.
    if (error instanceof ClientError && error.code === 'not-found') return undefined;
    throw error;
  }
}

async function addMember({ cluster, client }: Scene): Promise<Partly | undefined> {
  const id = cluster.ids.at(-1) ?? '';
  const { members, staged } = await client.cluster();
  const state = members.find((member) => member.id === id)?.state;
  if (state === 'active') return undefined;
  if (state !== 'joining') {
    if (staged.length === 0) await client.stage({ kind: 'join', id });
    await client.apply((await client.plan()).epoch);
  }
  const { transfers } = await client.transfers();
  if (transfers.some(({ waitsFor }) => waitsFor?.endsWith('which is down'))) return new Partly('waits');
  throw new Error(`${id} is still joining`);
}

/** The Node client would wait for a node that is not ready. */
const writeOverHttp =
  (method: string): Call =>
  async ({ cluster }) => {
    const response = await send(cluster.httpPort('n1'), '/v1/kv/plain/late?w=1', { method, headers: cluster.headers });
    if (response.status !== 204) throw new Error((jsonOf(response) as { code: string }).code);
  };

async function backUp({ cluster }: Scene): Promise<void> {
  const command = cluster.run(['backup', join(cluster.folder, fresh()), '--config', cluster.file, '--node', 'n1']);
  const { stdout, stderr } = await cluster.end(command);
  expect(`${stdout}${stderr}`).toMatch(/objects of n1, .*verified/);
}

/** By the first cell of their row. The rows are checked at the same time. */
const CALLS: Readonly<Record<string, readonly Call[]>> = {
  'Get, put, delete, batches': valueCalls({}),
  'Counters, sets, maps': crdtCalls({}),
  Touch: [touch('touched', {})],
  'Those three rows with `r=1`, `w=1`': keyCalls({ r: 1, w: 1 }),
  'Those three rows with `r=all`, `w=all`': keyCalls({ r: 'all', w: 'all' }),
  "A bucket's first touch": [touch('untouched', { r: 1, w: 1 })],
  Listings: [list],
  'Change feeds: new writes': [followWrite],
  'Change feeds: `loaded`': [loadFeed],
  'Conditional writes, patches': [
    ({ client }) => client.put('ordered', fresh(), 'v', { ifAbsent: true }),
    ({ client }) => client.merge('ordered', 'document', { name: 'a' }),
  ],
  'Creating a linearizable bucket': [
    // It waits for all members until its deadline.
    ({ cluster, token }) =>
      new QuorateClient([cluster.url('n1')], { token, deadlineMs: 5000 })
        .bucket(fresh())
        .configure({ conflict: 'linearizable' }),
  ],
  'Redis commands': ['GET old', 'INCR count', 'HSET hash a 1'].map((line) => (scene) => redis(scene, 'redis', line)),
  'The first Redis write, which creates its bucket': [(scene) => redis(scene, fresh(), 'SET k v')],
  'Changing bucket properties or tokens': [
    ({ client }) => client.bucket(fresh()).configure(TTL),
    ({ client }) => client.addToken(fresh(), { metrics: true }),
  ],
  'Deleting a bucket': [deleteBucket],
  'Backup of a running node': [backUp],
};

const AFTER_RESTART: typeof CALLS = {
  'A surviving node restarts: its reads with `r=1`': valueCalls({ r: 1 }).slice(0, 1),
  'A surviving node restarts: its writes with `w=1`': ['PUT', 'DELETE'].map(writeOverHttp),
};

/** They change the owners, and so come last. */
const MEMBER_CHANGES: typeof CALLS = { 'Adding a member': [addMember] };

const ALL_CALLS = { ...CALLS, ...AFTER_RESTART, ...MEMBER_CHANGES };

const [HEADINGS = [], , ...ROWS] = readFileSync('docs/availability.md', 'utf8')
  .replace(/\[([^\]]+)\]\([^)]+\)/g, '$1')
  .split('\n')
  .filter((line) => line.startsWith('|'))
  .map((line) => line.slice(1, -1).split('|'));

interface Claim {
  readonly name: string;
  readonly call: Call;
  readonly cell: string;
}

/** What a column says about each of these calls. */
function claimsOf(heading: string, calls: typeof CALLS): readonly Claim[] {
  return ROWS.flatMap((row) => {
    const [name = '', cell = ''] = [row[0], row[HEADINGS.indexOf(heading)]];
    return (calls[name] ?? []).map((call, i) => ({ name: `${name} (call ${i + 1})`, call, cell }));
  });
}

it('every row and column of the table has a check', () => {
  expect(HEADINGS.slice(1)).toEqual(Object.keys(OUTAGES));
  expect(ROWS.map(([name]) => name).sort()).toEqual(Object.keys(ALL_CALLS).sort());
});

describe.each(Object.entries(OUTAGES))('%s', (heading, outage) => {
  let scene: Scene;

  async function check(claims: readonly Claim[]): Promise<void> {
    const found = await Promise.all(
      claims.map(async ({ name, call, cell }) => [name, await settled(scene, call, cell)]),
    );
    expect(found).toEqual(claims.map(({ name, cell }) => [name, cell]));
  }

  beforeAll(async () => {
    // The last node waits to be added. Tokens need a secret. The timeout is the default.
    const cluster = await RealCluster.create({
      nodes: outage.members + 1,
      founders: outage.members,
      timeouts: { request: '2s' },
    });
    cluster.setSecret('x'.repeat(43));
    const token = cluster.headers.Authorization?.replace('Bearer ', '') ?? '';
    scene = { cluster, token, client: new QuorateClient([cluster.url('n1')], { token }) };
    await begin(scene, outage);
  }, 400_000);
  afterAll(() => scene.cluster.remove());

  it('calls', () => check(claimsOf(heading, CALLS)));

  it('calls at a node that has restarted', async () => {
    await scene.cluster.kill(['n1']);
    scene.cluster.launch('n1');
    await untilNoticed(scene, outage);
    await check(claimsOf(heading, AFTER_RESTART));
  });

  it('changes of members', () => check(claimsOf(heading, MEMBER_CHANGES)));

  const waiting = claimsOf(heading, ALL_CALLS).filter(({ cell }) => cell === 'waits');
  if (waiting.length > 0)
    it('calls that wait succeed once the nodes are back', async () => {
      for (const id of outage.down) scene.cluster.launch(id);
      await check(waiting.map((claim) => ({ ...claim, cell: 'yes' })));
    });
});

/** Starts the cluster, stores what the calls need, and kills nodes. */
async function begin(scene: Scene, outage: Outage): Promise<void> {
  const { cluster, client } = scene;
  if (outage.sparesOwners) {
    const weightless = new RegExp(`id: (${outage.down.join('|')}),`, 'g');
    writeFileSync(cluster.file, readFileSync(cluster.file, 'utf8').replace(weightless, '$& weight: 0,'));
  }
  await cluster.start(cluster.ids.slice(0, -1));
  await launchNewcomers(cluster, ...cluster.ids.slice(-1));
  const steps: Call[] = [
    ...['plain', 'touched', 'untouched', 'listed', 'doomed'].map(
      (bucket) => () => client.put(bucket, 'old', 'v', { w: 'all' }),
    ),
    () => client.put('plain', 'deleted', 'v', { w: 'all' }),
    touch('touched', { w: 'all' }),
    () => client.bucket('ordered').configure({ conflict: 'linearizable' }),
    () => client.put('ordered', 'document', { json: {} }),
    () => redis(scene, 'redis', 'SET old v'),
  ];
  for (const step of steps) expect(await settled(scene, step, 'yes')).toBe('yes');
  await cluster.kill(outage.down);
  await untilNoticed(scene, outage);
}

async function untilNoticed({ client }: Scene, { down, hasLeader }: Outage): Promise<void> {
  const isNoticed = async (): Promise<boolean> => {
    const view = await client.cluster().catch(() => undefined);
    if (view === undefined) return false;
    const unseen = view.members.filter(({ state, seenAs }) => state !== 'waiting' && seenAs !== 'up');
    const isLed = view.leader !== null && !down.includes(view.leader);
    return String(unseen.map(({ id }) => id)) === String(down) && isLed === hasLeader;
  };
  await eventually(isNoticed, { what: `n1 misses only ${down}, and has ${hasLeader ? 'a' : 'no'} leader` });
}

/**
 * Repeats the call until it has the expected result, because a busy machine can make any call fail. A success is final,
 * whatever was expected. Returns the last result.
 */
async function settled(scene: Scene, call: Call, expected: string): Promise<string> {
  let last = 'no response';
  const isSettled = async (): Promise<boolean> => {
    last = await resultOf(scene, call);
    return last === expected || last === 'yes';
  };
  await eventually(isSettled).catch(() => undefined);
  return last;
}

async function resultOf(scene: Scene, call: Call): Promise<string> {
  try {
    const result = await call(scene);
    return result instanceof Partly ? result.cell : 'yes';
  } catch (error) {
    const text = error instanceof ClientError ? `${error.code}: ${error.message}` : (error as Error).message;
    return REFUSAL.test(text) ? 'no' : text;
  }
}
