import { beforeEach, expect, it } from 'vitest';
import type { HealthProblem } from '../../../src/admin/health/health.ts';
import { nodeId } from '../../../src/core/ids.ts';
import { NO_INCARNATION } from '../../../src/replication/membership/serving-state.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { writeFile } from '../../support/newcomers.ts';
import { errorOf, put } from '../../support/requests.ts';

let cluster: InProcessCluster;
const problems = (id = 'n1') => {
  const { api, membership } = cluster.node(id);
  return membership.view === undefined ? ['starts'] : api.cluster().problems;
};
/** The problem as reported by `/v1/cluster/health`. */
const judged = async (problem: string, id = 'n1'): Promise<HealthProblem | undefined> => {
  const find = () =>
    cluster
      .node(id)
      .api.health()
      .problems.find((one) => one.problem === problem);
  await cluster.until(() => find() !== undefined, `${id} to say: ${problem}`, 10_000);
  return find();
};
const shows = (problem: string, id = 'n1') =>
  cluster.until(() => problems(id).includes(problem), `${id} to say: ${problem}`, 5000);

beforeEach(async () => {
  cluster = new InProcessCluster();
  await cluster.start();
  await cluster.until(() => cluster.ids.every((id) => problems(id).length === 0), 'all to be well');
});

it('a node that stands still is named, until it goes on', async () => {
  cluster.pause('n3');
  await shows('n3 is connected but not responding: it hangs or is still starting');
  cluster.resume('n3');
  await cluster.until(() => problems().length === 0, 'n3 to be heard');
});

it('a node whose release is too old is not taken for one that is down, and must not be replaced', async () => {
  await cluster.stop('n3');
  await shows('n3 is unreachable');
  cluster.versions.set('n3', { least: 22, latest: 23, release: '0.11.0' });
  await cluster.launch('n3');
  const problem = 'n3 runs a release before 0.16.0, which is incompatible with this one';
  expect((await judged(problem))?.action).toContain('Upgrade n3 to 0.16.0 first');
  expect(problems()).toEqual([problem]);
  cluster.versions.delete('n3');
  await cluster.crash('n3');
  await cluster.start(['n3']);
  await cluster.until(() => problems().length === 0, 'n3 to be back');
});

it('a full disk is named by all', async () => {
  cluster.disk('n2').isFull = true;
  for (const id of cluster.ids) await shows('the disk of n2 is full: it accepts only deletes', id);
});

it('a lost majority is named to whoever looks, to the one whose change is refused, and to a load balancer', async () => {
  await cluster.crash('n2');
  await cluster.crash('n3');
  const leaderless = 'the metadata group has no leader: a majority of n1, n2, n3 must be up and reach each other';
  await shows(leaderless);
  expect(problems()).toEqual([leaderless, 'n2 and n3 are unreachable']);
  const rejected = await cluster.settle(errorOf(cluster.node('n1').api.putSettings({ r: 1 }, 1000)));
  expect(rejected).toMatchObject({ code: 'no-leader', message: leaderless });

  await cluster.stop('n1');
  await cluster.launch('n1');
  await shows(leaderless);
  const { api } = cluster.node('n1');
  expect(api.notReady()).toBe(`${NO_INCARNATION}: ${problems().join('; ')}`);
  expect(await cluster.settle(errorOf(api.putSettings({ r: 1 }, 1000)))).toMatchObject({
    message: `${NO_INCARNATION}: ${leaderless}`,
  });
});

it('a node that lacks data is named until it has compared all of it', async () => {
  await cluster.settle(cluster.node('n1').api.keys.write(put('k', 'v', { w: 'all' })));
  await cluster.crash('n3');
  cluster.wipe('n3');
  await cluster.crash('n2');
  await cluster.launch('n2');
  await cluster.launch('n3');
  const comparing = 'n3 compares its data with other owners, and serves each partition after that';
  await shows(comparing, 'n3');
  await shows(comparing, 'n1');
  await cluster.until(() => problems().length === 0, 'n3 to have caught up');
});

it('a disk that hangs, and a node that does not respond to requests, are told apart', async () => {
  cluster.disk('n2').hold();
  const store = cluster.store('n2');
  store.durable(store.applyMeta([{ key: 'test', value: new Uint8Array(1) }]), 'flush').catch(() => {});
  expect(await judged('the disk of n2 hangs')).toMatchObject({
    effect: 'reads and writes continue, but the loss of one more node would stop some writes',
    action: 'Check the disk of n2',
  });
  cluster.disk('n2').release();
  await cluster.until(() => problems().length === 0, 'the disk to go on');
  cluster.node('n1').membership.timedOut(nodeId('n3'), 1500);
  expect(await judged('n3 does not respond to requests')).toMatchObject({
    effect: 'reads and writes continue, but the loss of one more node would stop some of them',
    action: 'Check the load and the disk of n3',
  });
});

it('a member that has yet to start is waited for, and one that was given up until others have its copies', async () => {
  writeFile(cluster, 'n4');
  await cluster.launch('n4');
  const { api, membership } = cluster.node('n1');
  const { changes } = api;
  await cluster.until(() => membership.view?.state.waiting.length === 1, 'n4 to wait');
  await cluster.crash('n4');
  await cluster.crash('n3');
  await shows('n3 is unreachable');
  await cluster.settle(changes.stage({ kind: 'replace', dead: nodeId('n3'), with: nodeId('n4') }, 5000));
  const { epoch } = await cluster.settle(changes.plan());
  await cluster.settle(changes.apply(epoch, 5000, true));

  const notStarted = await judged('n4 was admitted, but has not started yet');
  expect(notStarted?.action).toMatch(/^Start n4, or put another node in its place/);
  const givenUp = await judged('n3 was removed as lost; other nodes are still copying its partitions');
  expect(givenUp?.action).toBe('Wait. `quorate status --wait` shows the progress');
  expect(problems()).toEqual(['n4 was admitted, but has not started yet']);
  await cluster.launch('n4');
  await cluster.until(() => api.health().status === 'ok', 'n4 to have the copies');
});

it('a node misses the follower of its backup, until it is told that there is none', async () => {
  const { api, changes } = cluster.node('n2');
  await cluster.settle(changes.poll({ follower: 'f', process: 'p', isProbe: true, ageMs: 0 }));
  await cluster.pass(59_000);
  const problem = await judged('n2 knows of no recent moment that can be restored from the continuous backup', 'n2');
  expect(problem?.action).toContain('`quorate backup --unfollow`');
  await cluster.settle(changes.unfollow(undefined, 2000));
  expect(api.health().status).toBe('ok');
});

it('what only a node itself can know is no problem of the cluster, and told by its health', async () => {
  const { api, hints, replicas } = cluster.node('n2');
  hints.damaged.count = 1;
  expect(await judged('n2 cannot read some writes that it keeps for other nodes', 'n2')).toMatchObject({
    effect: 'each may be the only copy of an acknowledged write',
  });
  hints.damaged.count = 0;
  await cluster.until(() => [...replicas.all()].length > 0, 'n2 to have exchanged with others');
  const [copy] = [...replicas.all()];
  const other = copy?.sync.peer(nodeId('n1'));
  if (other !== undefined)
    other.mismatch = {
      sinceMs: 0,
      detections: 9,
      repairs: 9,
      detectionsSinceRepair: 9,
      dueMs: Number.POSITIVE_INFINITY,
      isCorrupt: true,
    };
  expect(api.health()).toMatchObject({
    status: 'degraded',
    problems: [{ problem: 'values on n2 differ from those of another owner, and repairs do not help' }],
  });
  expect(problems('n2')).toEqual([]);
});

it('a node that is admitted is never said to have lost its data folder', async () => {
  writeFile(cluster, 'n4');
  await cluster.launch('n4');
  const { api } = cluster.node('n1');
  await cluster.until(() => api.cluster().members.length === 4, 'n4 to wait');
  await cluster.settle(api.changes.stage({ kind: 'join', id: nodeId('n4') }, 5000));
  const { epoch } = await cluster.settle(api.changes.plan());
  await cluster.settle(api.changes.apply(epoch, 5000));
  const said = new Set<string>();
  for (let ms = 0; ms < 6000; ms += 5) {
    for (const id of ['n1', 'n2', 'n3']) {
      const { problems: all } = cluster.node(id).api.health();
      for (const text of [...problems(id), ...all.map(({ problem }) => problem)]) said.add(text);
    }
    await cluster.pass(5);
  }
  expect([...said].join('; ')).not.toContain('lost');
  expect(problems()).toEqual([]);
});

it('a majority that runs without its data is told from one that only starts, by all nodes', async () => {
  for (const id of ['n1', 'n2', 'n3']) await cluster.crash(id);
  for (const id of ['n1', 'n2']) cluster.wipe(id);
  for (const id of ['n3', 'n1']) await cluster.launch(id);
  // While n2 is down, it may still have the data.
  expect(await judged('n1 has lost its data folder', 'n3')).toMatchObject({ action: expect.stringMatching(/^Wait/) });
  await cluster.launch('n2');
  const lost = 'n1 and n2 have empty data folders, and without their data the metadata group has no majority';
  const { action, effect } = (await judged(lost, 'n3')) ?? {};
  expect(effect).toMatch(/^all reads and writes with the default quorums fail/);
  expect(action).toMatch('If their data is lost for good, stop n3, and run `quorate recover --data /data/n3`');
  expect(cluster.node('n3').api.health().problems[0]?.problem).toBe(lost);
  for (const id of ['n1', 'n2']) expect(await judged(lost, id)).toMatchObject({ action });
  await cluster.until(() => cluster.log.some((line) => line.includes(`n1 warn an empty data folder: ${lost}`)), 'log');
});

it('a node with an empty folder names those that it waits for', async () => {
  for (const id of ['n1', 'n2', 'n3']) await cluster.crash(id);
  cluster.wipe('n1');
  await cluster.launch('n1');
  const waits = await judged('n1 has an empty data folder, and waits for n2, n3', 'n1');
  expect(waits?.action).toBe('Start n2, n3');
});
