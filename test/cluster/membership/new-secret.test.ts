/**
 * The secret of a closed cluster is replaced by the steps of docs/security.md. At each of them, whoever was served is
 * served still.
 */
import { writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { newSecret } from '../../../src/platform/system/cluster-secret.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { RealCluster } from '../support/real-cluster.ts';

const [old, next] = [newSecret(), newSecret()];
let cluster: RealCluster;
const write = (...secrets: readonly string[]): void =>
  writeFileSync(join(cluster.folder, 'cluster.secret'), secrets.join(''), { mode: 0o600 });
const command = async (...args: readonly string[]): Promise<string> => {
  const { code, stdout, stderr } = await quorate([...args, '--config', cluster.file]);
  expect([args, code, stderr]).toEqual([args, 0, '']);
  return stdout.toString();
};

/** Whether the node shows a certificate that a client with these authorities trusts. */
const serves = (id: string, ca: string): Promise<boolean> =>
  new Promise((resolve) => {
    const request = get({ host: '127.0.0.1', port: cluster.httpPort(id), path: '/readyz', ca, agent: false });
    request.on('error', () => resolve(false));
    request.on('response', (response) => resolve(response.resume().statusCode === 200));
  });
const servedBy = async (ca: string): Promise<readonly string[]> => {
  const answers = await Promise.all(cluster.ids.map((id) => serves(id, ca)));
  return cluster.ids.filter((_, at) => answers[at]);
};
/** Restarts one node after another, and looks after each whether the clients and this machine's commands go on. */
const restartAll = async (ca: string): Promise<void> => {
  for (const id of cluster.ids) {
    await cluster.kill([id], 'SIGTERM');
    await cluster.says(cluster.launch(id), new RegExp(`^ready ${id} `, 'm'));
    expect([id, await servedBy(ca)]).toEqual([id, cluster.ids]);
    for (const other of cluster.ids) await command('get', 'b', 'k', '--url', `127.0.0.1:${cluster.httpPort(other)}`);
  }
};

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { drainNotice: '0ms' }, settings: 'secret: cluster.secret' });
  write(old);
  await Promise.all(cluster.ids.map((id) => cluster.says(cluster.launch(id), new RegExp(`^ready ${id} `, 'm'))));
  await command('put', 'b', 'k', 'v');
});
afterAll(() => cluster.remove());

it('clients and commands are served at every step while another secret takes the place of the first', async () => {
  const ofOld = await command('ca');
  expect(await command('status')).not.toContain('secret');

  write(next, old);
  await command('get', 'b', 'k');
  await restartAll(ofOld);
  expect(await command('status')).toMatch(/^n1, n2, n3: uses the secret (\w{16}), and accepts (?!\1)\w{16}$/m);
  const ofBoth = await command('ca');

  write(old, next);
  await command('get', 'b', 'k');
  const [, ofNext = ''] = ofBoth.match(/-----BEGIN[\s\S]*?-----END CERTIFICATE-----\n/g) ?? [];
  await eventually(async () => (await servedBy(ofNext)).length === 3);
  expect([await servedBy(ofBoth), await servedBy(ofOld)]).toEqual([cluster.ids, []]);

  write(next);
  await command('get', 'b', 'k');
  await cluster.kill(['n1'], 'SIGTERM');
  await cluster.says(cluster.launch('n1'), /^ready n1 /m);
  const between = await command('status');
  expect(between).toMatch(
    /^n1: uses the secret (\w{16}), and accepts no other\nn2, n3: uses the secret \1, and accepts /m,
  );
  await restartAll(ofNext);
  expect(await command('status')).not.toContain('secret');
});
