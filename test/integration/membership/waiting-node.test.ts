import { beforeEach, describe, expect, it } from 'vitest';
import { WAITING_MAX } from '../../../src/core/cluster/cluster-state.ts';
import { nodeId } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { change, memberOf, nodeIn, writeFile } from '../../support/newcomers.ts';
import { errorOf, get, put, valuesOf } from '../../support/requests.ts';

const n4 = nodeId('n4');
let cluster: InProcessCluster;
const admissionOf = (id: string) => cluster.node(id).membership.admission;
const waitingSeenBy = (id: string) => cluster.node(id).membership.view?.state.waiting ?? [];
const waits = (id: string) => cluster.until(() => admissionOf(id) !== undefined, `${id} to wait`);
const serves = (id: string) => cluster.until(() => cluster.node(id).api.notReady() === undefined, `${id} to serve`);

beforeEach(async () => {
  cluster = new InProcessCluster();
  await cluster.start();
});

describe('a node that is no member', () => {
  it('is on record, says what lets it in, and nothing else happens', async () => {
    writeFile(cluster, 'n4', ['n2']);
    await cluster.launch('n4');
    await waits('n4');
    const command = 'quorate join n4 --yes --url http://127.0.0.1:8082';
    expect(admissionOf('n4')).toBe(command);
    const { epoch, waiting = [] } = cluster.node('n1').membership.view?.state ?? {};
    expect(waiting).toMatchObject([{ id: 'n4', zone: 'z0', weight: 1, host: '127.0.0.1', http: 8084, rpc: 9084 }]);
    const applied = cluster.node('n1').membership.raftMetrics?.applied;
    await cluster.pass(5000);
    expect(cluster.node('n1').membership.raftMetrics?.applied).toBe(applied);
    expect(cluster.node('n1').membership.view?.epoch).toBe(epoch);
    const reason = `n4 waits to be admitted: ${command}`;
    expect(cluster.node('n4').api.notReady()).toBe(reason);
    const error = await errorOf(cluster.settle(cluster.node('n4').api.keys.get(get('k'))));
    expect(error).toMatchObject({ code: 'not-ready', message: reason });
    expect(cluster.fatal.size).toBe(0);
  });

  it('becomes a member as soon as it is let in, has a grant, and serves every key', async () => {
    await cluster.settle(cluster.node('n1').api.keys.write(put('k', 'v')));
    writeFile(cluster, 'n4');
    await cluster.launch('n4');
    await waits('n4');
    await change(cluster, 'n3', { kind: 'join', id: n4 });
    await serves('n4');
    expect(admissionOf('n4')).toBeUndefined();
    expect(memberOf(cluster, 'n4')).toMatchObject({ number: 4, raft: 4, state: 'active' });
    expect(waitingSeenBy('n1')).toEqual([]);
    expect(valuesOf(await cluster.settle(cluster.node('n4').api.keys.get(get('k'))))).toEqual(['v']);
    await cluster.settle(cluster.node('n4').api.keys.write(put('k', 'w', { w: 'all' })));
    await cluster.until(() => cluster.node('n4').membership.servingState.actor !== undefined, 'a grant');
    await cluster.stop('n4');
    await cluster.start(['n4']);
  });

  it('may name a member under `nodes` instead, and need not know how many partitions there are', async () => {
    writeFile(cluster, 'n4');
    const { nodes, ...rest } = cluster.configs.get('n4') ?? cluster.config;
    const n1 = nodeIn(cluster.config, 'n1');
    cluster.configs.set('n4', { ...rest, nodes: [...nodes, n1], join: [], partitions: 64 });
    await cluster.launch('n4');
    await waits('n4');
    await change(cluster, 'n1', { kind: 'join', id: n4 });
    await serves('n4');
    expect(cluster.node('n4').api.ringOf('b', 'k')).toEqual(cluster.node('n1').api.ringOf('b', 'k'));
  });

  it('may be restarted while it waits, elsewhere and without its folder', async () => {
    writeFile(cluster, 'n4');
    await cluster.launch('n4');
    await waits('n4');
    const [first] = waitingSeenBy('n1');
    await cluster.stop('n4');
    cluster.wipe('n4');
    writeFile(cluster, 'n4', ['n1'], { rpc: 7000, zone: 'z9' });
    await cluster.launch('n4');
    await waits('n4');
    const waiting = waitingSeenBy('n1');
    expect(waiting).toMatchObject([{ id: 'n4', rpc: 7000, zone: 'z9' }]);
    expect(waiting[0]?.store).not.toBe(first?.store);
    await change(cluster, 'n1', { kind: 'join', id: n4 });
    await serves('n4');
  });

  it('is let in although the only member that it knew is gone', async () => {
    writeFile(cluster, 'n4');
    await cluster.launch('n4');
    await waits('n4');
    await cluster.crash('n1');
    await cluster.until(() => admissionOf('n4')?.endsWith('8082') === true, 'another member to answer');
    await change(cluster, 'n2', { kind: 'join', id: n4 });
    await cluster.until(() => cluster.node('n4').membership.servingState.actor !== undefined, 'n4 to be granted');
  });

  it('is let in although it was down at that moment', async () => {
    writeFile(cluster, 'n4');
    await cluster.launch('n4');
    await waits('n4');
    await cluster.crash('n4');
    await change(cluster, 'n1', { kind: 'join', id: n4 });
    await cluster.start(['n4']);
  });

  it('says so when too many are waiting already', async () => {
    const { metadata } = cluster.node('n1').membership;
    const introduced = Array.from({ length: WAITING_MAX }, (_, i) => {
      const node = { id: nodeId(`x${i}`), zone: 'z', weight: 1, host: 'x', http: 1, rpc: 1, store: 's' };
      return metadata?.propose({ kind: 'introduce', node }, 60_000);
    });
    await cluster.settle(Promise.all(introduced));
    writeFile(cluster, 'n4');
    await cluster.launch('n4');
    await waits('n4');
    expect(admissionOf('n4')).toBe(`${WAITING_MAX} nodes are waiting already`);
  });

  it('ends if it insists on other partitions', async () => {
    writeFile(cluster, 'n4');
    const file = cluster.configs.get('n4') ?? cluster.config;
    cluster.configs.set('n4', { ...file, partitions: 64, given: new Set(['partitions']) });
    await cluster.launch('n4');
    await waits('n4');
    await change(cluster, 'n1', { kind: 'join', id: n4 });
    await cluster.until(() => cluster.fatal.has('n4'), 'n4 to end');
    expect(cluster.fatal.get('n4')).toMatchObject({
      exitCode: 2,
      message: expect.stringContaining('has 8 partitions'),
    });
  });
});

describe('a file with `join`', () => {
  it('never creates a cluster, and says that nobody answers', async () => {
    const empty = new InProcessCluster({ nodes: 1 });
    writeFile(empty, 'n1', ['n1']);
    await empty.launch('n1');
    await empty.pass(10_000);
    expect(empty.node('n1').membership.view).toBeUndefined();
    expect(empty.log.some((line) => line.includes('n1 warn no member of cluster test responds'))).toBe(true);
  });
});
