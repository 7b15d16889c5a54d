/** A running cluster gets a secret, is closed, and gets another secret, by restarts of one node after another. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { newSecret } from '../../../src/platform/system/cluster-secret.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

/** Without a limit, the writes would take the processor time that the restarts need. */
const WRITE_EVERY_MS = 20;

let cluster: RealCluster;
const [first, second] = [newSecret(), newSecret()];

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { drainNotice: '0ms' } });
  await cluster.start();
});
afterAll(() => cluster.remove());

const restart = async (id: string): Promise<void> => {
  await cluster.kill([id], 'SIGTERM');
  await cluster.start([id]);
};
const accessAt = async (id: string) =>
  jsonOf(await send(cluster.httpPort(id), '/v1/cluster', { headers: cluster.headers })).access;

/**
 * Writes one key after another while `work` goes on, each to the first node that does not just start. Returns what has
 * failed.
 */
async function failuresDuring(work: () => Promise<void>): Promise<readonly string[]> {
  const failures: string[] = [];
  let isOver = false;
  const write = async (key: string): Promise<void> => {
    for (const id of cluster.ids) {
      const options = { method: 'PUT', body: key, headers: cluster.headers };
      const answer = await send(cluster.httpPort(id), `/v1/kv/b/${key}`, options).catch((error: Error) => error);
      if (answer instanceof Error || answer.status === 503) continue;
      return answer.status === 204 ? undefined : void failures.push(`${answer.body}`);
    }
    failures.push(`${key}: no node serves it`);
  };
  const writing = (async () => {
    for (let number = 0; !isOver; number++) await Promise.all([write(`${number}`), wait(WRITE_EVERY_MS)]);
  })();
  await work().finally(() => {
    isOver = true;
  });
  await writing;
  return failures;
}

it('a cluster is closed once every member uses the secret, and serves throughout', async () => {
  const close = () => quorate(['close', '--config', cluster.file, '--url', cluster.url('n1')]);
  const withoutSecret = await close();
  expect([withoutSecret.code, withoutSecret.stderr]).toEqual([1, expect.stringContaining('n1 has no secret')]);
  const failures = await failuresDuring(async () => {
    cluster.setSecret(first);
    await restart('n1');
    await restart('n2');
    await eventually(async () =>
      JSON.stringify(await accessAt('n1')).includes('["n3, which does not use the secret"]'),
    );
    const tooEarly = await close();
    expect([tooEarly.code, tooEarly.stderr]).toEqual([1, expect.stringContaining('n3, which does not use the secret')]);
    await cluster.kill(['n3'], 'SIGTERM');
    await eventually(async () => JSON.stringify(await accessAt('n1')).includes('n3, which is down'));
    await cluster.start(['n3']);
    await eventually(async () =>
      (await quorate(['status', '--url', cluster.url('n1')])).stdout.includes('can secure the cluster'),
    );
    expect(await close()).toMatchObject({ code: 0 });
    for (const id of cluster.ids)
      await eventually(async () => JSON.stringify(await accessAt(id)) === '{"closed":true,"waitsFor":[]}');
  });
  expect(failures).toEqual([]);
});

it('a member without the secret ends, and one with another secret gets nowhere', async () => {
  const fileWith = (name: string, settings: string): string => {
    const file = join(cluster.folder, name);
    const nodes = cluster.ids.map((id) => ({
      ...{ id, host: '127.0.0.1', http: cluster.httpPort(id), rpc: cluster.rpcPort(id), data: id },
    }));
    writeFileSync(file, `cluster: test\nnodes: ${JSON.stringify(nodes)}\n${settings}\n`);
    return file;
  };
  await cluster.kill(['n3'], 'SIGTERM');
  const end = await cluster.end(cluster.launch('n3', fileWith('none.yaml', '')));
  expect([end.code, end.stderr]).toEqual([2, expect.stringContaining('the cluster test is secured')]);
  writeFileSync(join(cluster.folder, 'other.secret'), second);
  const other = cluster.launch('n3', fileWith('other.yaml', 'secret: other.secret'));
  await eventually(async () => other.stderr.includes('the remote node has another secret'));
  await eventually(async () => cluster.process('n1').stderr.includes('the connecting node does not have the secret'));
  expect(other.stdout).toBe('');
  await cluster.kill(['n3']);
  const recover = (...options: string[]) =>
    cluster.run(['recover', '--data', cluster.dataFolder('n3'), '--yes', ...options]).finish();
  expect(await recover()).toMatchObject({ code: 2, stderr: expect.stringContaining('with --config') });
  // Without the secret it would take them for lost.
  const refusal = await recover('--config', cluster.file);
  expect(refusal).toMatchObject({ code: 1, stderr: expect.stringContaining('n1, n2 still run') });
  await cluster.start(['n3']);
});

it('a node takes no token that was removed while it was away', async () => {
  const json = { ...cluster.headers, 'Content-Type': 'application/json' };
  const rights = JSON.stringify({ name: 'web', read: ['b'] });
  const made = await send(cluster.httpPort('n1'), '/v1/tokens', { method: 'POST', headers: json, body: rights });
  const headers = { Authorization: `Bearer ${jsonOf(made).token}` };
  const ask = () => send(cluster.httpPort('n3'), '/v1/version', { headers }).then(({ status }) => status);
  await eventually(async () => (await ask()) === 200);
  await cluster.kill(['n3'], 'SIGTERM');
  await send(cluster.httpPort('n1'), '/v1/tokens/web', { method: 'DELETE', headers: cluster.headers });
  const statuses = new Set<number>();
  const started = cluster.start(['n3']);
  while (!statuses.has(401)) statuses.add(await ask().catch(() => 0));
  await started;
  expect([...statuses]).not.toContain(200);
});

it('another secret takes the place of the first, in two rounds of restarts', async () => {
  const failures = await failuresDuring(async () => {
    writeFileSync(join(cluster.folder, 'cluster.secret'), `${second}${first}`);
    for (const id of cluster.ids) await restart(id);
    // Now all nodes know the operator's token of the new secret.
    cluster.setSecret(second);
    for (const id of cluster.ids) await restart(id);
  });
  expect(failures).toEqual([]);
  expect(await accessAt('n1')).toEqual({ closed: true, waitsFor: [] });
});
