import { beforeEach, describe, expect, it } from 'vitest';
import type { HealthView } from '../../../src/admin/health/health.ts';
import { nodeId } from '../../../src/core/ids.ts';
import { PROTOCOL_VERSION, PROTOCOL_VERSION_MIN, RELEASE_MIN } from '../../../src/platform/rpc/protocol.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { writeFile } from '../../support/newcomers.ts';
import { errorOf, get, put } from '../../support/requests.ts';

let cluster: InProcessCluster;
const health = (id = 'n1'): HealthView => cluster.node(id).api.health();
const says = (text: string, id = 'n1') =>
  cluster.until(() => health(id).summary.includes(text), `${id} to say: ${text}`, 10_000);

const ONLY_ONE_NODE =
  'At n1, reads and writes fail with the default quorums. Possibly stale reads (`r=1`) and writes to one node (`w=1`) still work.';

async function started(options: ConstructorParameters<typeof InProcessCluster>[0] = {}): Promise<void> {
  cluster = new InProcessCluster(options);
  await cluster.start();
  await cluster.until(() => cluster.ids.every((id) => health(id).status === 'ok'), 'all to be well');
}

/** Each key is used once: a fallback can serve reads of a key that was written to it. */
let usedKeys = 0;

/** The share of reads and writes that fail through n1, with the default quorums or with a quorum of `level`. */
async function failures({ level, bucket }: { readonly level?: 1; readonly bucket?: string } = {}) {
  const { api } = cluster.node('n1');
  const place = bucket === undefined ? {} : { bucket };
  const keys = Array.from({ length: 24 }, () => `k${usedKeys++}`);
  const failed = async (requests: readonly Promise<unknown>[]) =>
    (await cluster.settle(Promise.allSettled(requests))).filter(({ status }) => status === 'rejected').length;
  return {
    reads: await failed(keys.map((key) => api.keys.get(get(key, { ...place, ...(level && { r: level }) })))),
    writes: await failed(keys.map((key) => api.keys.write(put(key, 'v', { ...place, ...(level && { w: level }) })))),
    all: keys.length,
  };
}

describe('three nodes', () => {
  beforeEach(() => started());

  it('are well', () => {
    expect(health()).toEqual({
      node: 'n1',
      epoch: cluster.node('n1').api.cluster().epoch,
      status: 'ok',
      summary: 'All is well.',
      problems: [],
    });
  });

  it('serve without one of them, and say what the next loss would do', async () => {
    await cluster.crash('n3');
    await says('n3 is unreachable');
    expect(health()).toMatchObject({
      status: 'degraded',
      summary:
        'n3 is unreachable: reads and writes continue, but the loss of one more node would stop some of them. Start n3 again, even if its data is lost. If it is lost for good, replace it: `quorate replace --dead n3 --with ID`.',
      problems: [{ problem: 'n3 is unreachable' }],
    });
    expect(await failures()).toMatchObject({ reads: 0, writes: 0 });
  });

  it('fail without two of them', async () => {
    await cluster.crash('n2');
    await cluster.crash('n3');
    await says(
      `${ONLY_ONE_NODE} n2 and n3 are unreachable. Start them again, or repair the link to them. Use \`quorate recover\` only if`,
    );
    await says('There is 1 more problem.');
    expect(JSON.stringify(health())).not.toContain('quorate replace');
    expect(health()).toMatchObject({
      status: 'failing',
      problems: [
        { problem: 'n2 and n3 are unreachable', action: expect.stringContaining('`quorate recover`') },
        { effect: 'members, settings and tokens cannot be changed' },
      ],
    });
    const { reads, writes, all } = await failures();
    expect([reads, writes]).toEqual([all, all]);
    expect(await failures({ level: 1 })).toMatchObject({ reads: 0, writes: 0 });
    expect(health().summary).not.toMatch(/metadata|replace/);
  });

  it('say the same first while two of them hang', async () => {
    for (const id of ['n2', 'n3']) cluster.pause(id);
    await says(ONLY_ONE_NODE);
    const { all, ...failed } = await failures();
    expect(failed).toEqual({ reads: all, writes: all });
    expect(await failures({ level: 1 })).toMatchObject({ reads: 0, writes: 0 });
    expect(health().summary).toContain(ONLY_ONE_NODE);
    expect(health().summary).not.toMatch(/metadata|replace|cannot serve/);
  });

  it('promise no write to one node in a linearizable bucket', async () => {
    await cluster.settle(cluster.node('n1').api.putBucket('names', { conflict: 'refuse' }, 5000));
    for (const id of ['n2', 'n3']) await cluster.crash(id);
    await says('(`r=1`) still work; writes to one node (`w=1`) still work, except in linearizable buckets.');
    const { all, ...failed } = await failures({ level: 1, bucket: 'names' });
    expect(failed).toEqual({ reads: 0, writes: all });
  });

  it('promise no write at a node that has restarted alone', async () => {
    for (const id of cluster.ids) await cluster.crash(id);
    await cluster.launch('n1');
    await says('with the default quorums. Possibly stale reads (`r=1`) still work. n2 ');
    const { all, ...failed } = await failures({ level: 1 });
    expect(failed).toEqual({ reads: 0, writes: all });
  });

  it('advise no replacement while one is down and another one hangs', async () => {
    await cluster.crash('n2');
    cluster.pause('n3');
    await says('Use `quorate recover` only if');
    expect(JSON.stringify(health())).not.toContain('quorate replace');
  });

  it('do not take an election for a lost majority', async () => {
    const leader = cluster.node('n1').membership.leader ?? '';
    const other = cluster.ids.find((id) => id !== leader);
    await cluster.crash(leader);
    await says(`${leader} is unreachable`, other);
    expect(health(other).summary).toContain('quorate replace');
  });

  it('tell of a bucket whose own quorum is lost', async () => {
    await cluster.settle(cluster.node('n1').api.putBucket('sessions', { r: 1, w: 'all' }, 1000));
    await cluster.crash('n3');
    await says('reads and writes continue, except writes in buckets with w=all');
    expect(health().status).toBe('failing');
    const write = cluster.node('n1').api.keys.write(put('k', 'v', { bucket: 'sessions' }));
    expect(await cluster.settle(errorOf(write))).toMatchObject({ code: 'quorum-impossible' });
  });

  it('lose writes, but not reads, to full disks', async () => {
    cluster.disk('n2').isFull = true;
    await says('The disk of n2 is full: it accepts only deletes. Reads and writes continue, but the loss of one');
    cluster.disk('n3').isFull = true;
    await says(
      'At n1, reads work; writes fail with the default quorums. Writes to one node (`w=1`) still work. The disk of n2 is full: it accepts only deletes. Free some space on the disk of n2, or delete keys.',
    );
    const { reads, writes, all } = await failures();
    expect([reads, writes]).toEqual([0, all]);
  });

  it('cannot be changed without a leader', async () => {
    cluster.cut('n1', 'n2');
    cluster.cut('n1', 'n3');
    cluster.cut('n2', 'n3');
    await cluster.until(
      () => health().problems.some(({ problem }) => problem.startsWith('the metadata group')),
      'no leader',
    );
    const leaderless = health().problems.find(({ problem }) => problem.startsWith('the metadata group'));
    expect(leaderless?.action).toBe('Start those of them that are down, and check their network');
  });

  it('all name the one whose clock is wrong, and its log does, too', async () => {
    cluster.wallAheadMs.set('n2', 86_400_000);
    for (const id of cluster.ids)
      await says(
        'The clock of n2 disagrees with those of most nodes: reads and writes continue; it is 24 h ahead, and n2 uses',
        id,
      );
    const logged = 'warn the clock of this node disagrees with those of most nodes';
    expect(cluster.log.filter((line) => line.includes(logged))).toEqual([expect.stringContaining('n2')]);
    cluster.wallAheadMs.clear();
    for (const id of cluster.ids) await says('All is well.', id);
    expect(cluster.log.some((line) => line.includes('n2 info the clock of this node agrees'))).toBe(true);
  });

  it('tell what only a node itself knows: of its data and its disk', async () => {
    await cluster.until(() => [...cluster.node('n2').replicas.all()].length > 0, 'n2 to have copies');
    const [copy] = [...cluster.node('n2').replicas.all()];
    const other = copy?.sync.peer(cluster.ids[0] ?? nodeId('n1'));
    await cluster.until(() => other?.completedSync !== undefined, 'n2 to have exchanged with n1');
    if (other?.completedSync === undefined) return;
    const longAgoMs = cluster.clock.monotonicMs() - 600_000;
    other.completedSync = { ...other.completedSync, startedMs: longAgoMs };
    expect(health('n2').status).toBe('ok');
    // As if all exchanges since then had been interrupted.
    other.divergedSinceMs = longAgoMs;
    expect(health('n2')).toMatchObject({ problems: [{ problem: 'n2 has lacked data of n1 for minutes' }] });
    await says('All is well.', 'n2');
  });

  it('tell of a node that is about to stop', () => {
    cluster.node('n2').api.drain(true);
    expect(health('n2').summary).toBe(
      'n2 is about to stop: it still serves, but load balancers send it no more requests. Stop it, or keep it with `quorate drain --cancel`.',
    );
    expect(health('n1').status).toBe('ok');
  });
});

it('in a sloppy cluster, a fourth node stands in for writes, but not for all reads', async () => {
  await started({ nodes: 4, n: 3, sloppy: true });
  await cluster.crash('n4');
  await says('n4 is unreachable: reads and writes continue, but the loss of one more node would stop some reads');
  await cluster.crash('n3');
  await says('At n1, reads fail for some keys, and work for the others; writes work.');
  const { reads, writes, all } = await failures();
  expect(writes).toBe(0);
  expect(reads).toBeGreaterThan(0);
  expect(reads).toBeLessThan(all);
});

it('five nodes say for which keys requests work, as one after another is lost', async () => {
  await started({ nodes: 5, n: 3 });
  const shares = async (asked?: { readonly level: 1 }) => {
    const { reads, writes, all } = await failures(asked);
    return [reads, writes].map((failed) => (failed === 0 ? 'none' : failed === all ? 'all' : 'some'));
  };
  for (const id of ['n4', 'n5']) await cluster.crash(id);
  await says(
    'At n1, reads and writes fail for some keys, and work for the others. Possibly stale reads (`r=1`) and writes to one node (`w=1`) still work. n4 and n5 are unreachable.',
  );
  expect([await shares(), await shares({ level: 1 })]).toEqual([
    ['some', 'some'],
    ['none', 'none'],
  ]);
  for (const id of ['n2', 'n3']) await cluster.crash(id);
  await says(
    'At n1, reads and writes fail with the default quorums. Possibly stale reads (`r=1`) and writes to one node (`w=1`) still work for some keys.',
  );
  expect([await shares(), await shares({ level: 1 })]).toEqual([
    ['all', 'all'],
    ['some', 'some'],
  ]);
});

it('two of five nodes can be replaced', async () => {
  await started({ nodes: 5, n: 3 });
  for (const id of ['n4', 'n5']) await cluster.crash(id);
  await says('n4 and n5 are unreachable');
  expect(health().summary).toContain('quorate replace');
});

it('a whole zone that cannot be reached is one problem, seen from both sides', async () => {
  await started({ nodes: 6, n: 3 });
  const [context, there] = [
    ['n1', 'n2', 'n4', 'n5'],
    ['n3', 'n6'],
  ];
  for (const a of context) for (const b of there) cluster.cut(a, b);
  await says('The zone z2 cannot be reached (n3, n6): reads and writes continue');
  expect(health().problems).toHaveLength(1);
  expect(health().summary).toMatch(/Waiting loses no data/);
  await says('The zones z0 and z1 cannot be reached (n1, n2, n4, n5). Repair', 'n3');
  expect(health('n3').summary).toMatch(/^At n3, reads /);
  await says('Use `quorate recover` only if', 'n3');
  await says('Replace the nodes only if');
  for (const a of context) for (const b of there) cluster.mend(a, b);
  for (const id of cluster.ids) await says('All is well.', id);
  await cluster.crash('n6');
  await says('n6 is unreachable');
});

it('a newcomer is waited for, and copies wait for a node that is down', async () => {
  await started();
  writeFile(cluster, 'n4');
  await cluster.launch('n4');
  await says('All is well, and n4 waits to be admitted: `quorate join n4`.');
  await says('n4 waits to be admitted: quorate join n4', 'n4');
  expect(health('n4').problems[0]?.action).toBe('Admit it, or stop it');

  const { changes } = cluster.node('n1').api;
  await cluster.settle(changes.stage({ kind: 'join', id: nodeId('n4') }, 5000));
  await says('All is well, and staged changes wait for `quorate apply`.');
  await cluster.crash('n3');
  await says('n3 is unreachable');
  const { epoch } = await cluster.settle(changes.plan());
  await cluster.settle(changes.apply(epoch, 5000));
  await says('; pending transfers wait for n3. Start n3 again, even if its data is lost.');
  await cluster.launch('n3');
  await says('All is well.');
});

it('a cluster that is half upgraded is well, and names a node that is still to come', async () => {
  cluster = new InProcessCluster();
  cluster.versions.set('n3', { least: PROTOCOL_VERSION_MIN, latest: PROTOCOL_VERSION - 1, release: RELEASE_MIN });
  await cluster.start();
  await says('All is well, and n3 has yet to be upgraded.');
  expect(health().status).toBe('ok');
});

it('a node that does not know its cluster yet serves nothing', async () => {
  cluster = new InProcessCluster();
  await cluster.launch('n1');
  expect(health()).toMatchObject({
    epoch: 0,
    status: 'failing',
    problems: [{ effect: 'this node serves no requests yet' }],
  });
});

describe('overloaded nodes', () => {
  beforeEach(() => started());

  it('report throttling for a minute, without the bucket and without a change of status', async () => {
    const before = health('n1');
    for (let i = 0; i < 3; i++) {
      cluster.node('n1').api.requests.throttled.note('payroll', 'batches', 'delayed', 300);
      await cluster.pass(5000);
    }
    const notice = 'Some requests were throttled in the last minute: `/v1/cluster/requests` of n1 names their buckets.';
    expect(health('n1')).toEqual({ ...before, status: 'ok', summary: `All is well. ${notice}` });
    await cluster.pass(60_000);
    expect(health('n1')).toEqual(before);
  });

  it('tell of requests that they leave unserved', async () => {
    const { requests } = cluster.node('n1').api;
    const count = (fate: 'served' | 'missed') => requests.count('writes', fate, 5, cluster.clock.monotonicMs());
    for (let i = 0; i < 20; i++) {
      for (let availability = 0; availability < 8; availability++) count('served');
      count('missed');
      await cluster.pass(1000);
    }
    expect(health('n1').problems).toMatchObject([{ problem: 'n1 refuses many requests, or times out' }]);
    expect(health('n2').status).toBe('ok');
  });
});
