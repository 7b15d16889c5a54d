/** Looks for tokens and the secret in everything that a closed cluster says. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { clusterSecret, newSecret } from '../../../src/platform/system/cluster-secret.ts';
import { jsonOf, type Sent, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const secret = newSecret().trim();
let cluster: RealCluster;

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { slow: '1ms', drainNotice: '0ms' } });
  cluster.setSecret(secret);
  await cluster.start();
});
afterAll(() => cluster.remove());

it('no log line, answer, metric, backup, data folder or command line has any of them', async () => {
  const answers: Buffer[] = [];
  const ask = async (path: string, sent: Sent = {}): Promise<Buffer> => {
    const { body, headers } = await send(cluster.httpPort('n1'), path, { headers: cluster.headers, ...sent });
    answers.push(body, Buffer.from(JSON.stringify(headers)));
    return body;
  };
  const json = { ...cluster.headers, 'Content-Type': 'application/json' };
  const rights = JSON.stringify({ name: 'web', write: ['carts'] });
  const made = await send(cluster.httpPort('n1'), '/v1/tokens', { method: 'POST', headers: json, body: rights });
  const token = String(jsonOf(made).token);
  const basic = Buffer.from(`web:${token}`).toString('base64');

  for (const Authorization of [`Bearer ${token}`, `Basic ${basic}`, `Bearer ${token}x`, `Digest ${token}`]) {
    const headers = { Authorization };
    for (const path of ['/v1/kv/carts/7?w=all&explain=true', '/v1/kv/other/7', '/v1/kv/carts/7?token=x'])
      await ask(path, { method: 'PUT', headers, body: 'milk' });
    for (const path of ['/v1/kv/carts/7?r=all&explain=true', '/v1/kv/carts/none', '/v1/cluster', '/nowhere', '/readyz'])
      await ask(path, { headers });
    await ask('/v1/batch/carts', {
      method: 'POST',
      headers: { ...headers, 'Content-Type': 'application/json' },
      body: '{',
    });
  }
  const [metrics, tokens, backup] = [await ask('/metrics'), await ask('/v1/tokens'), await ask('/v1/backup')];
  const commands = cluster.ids.map((id) => readFileSync(`/proc/${cluster.process(id).child.pid}/cmdline`));
  await cluster.kill(cluster.ids, 'SIGTERM');
  const logs = cluster.ids.map((id) => `${cluster.process(id).stdout}${cluster.process(id).stderr}`);

  const stored = readdirSync(cluster.dataFolder('n1'), { recursive: true, encoding: 'utf8' })
    .map((name) => join(cluster.dataFolder('n1'), name))
    .filter((file) => statSync(file).isFile())
    .map((file) => readFileSync(file));

  // All of these are what they should be.
  expect(String(metrics)).toContain('code="unauthorized"');
  expect(String(tokens)).toContain('"name":"web"');
  expect(backup.includes('milk')).toBe(true);
  expect(stored.some((file) => file.includes('milk'))).toBe(true);
  expect(logs.join()).toContain('slow');
  expect(String(commands)).toContain('--node');

  const { peerKeys, authoritySeeds, operatorTokens } = clusterSecret(secret, 'test');
  const keys = [...peerKeys.map(({ key }) => key), ...authoritySeeds].flatMap((key) => [
    key,
    key.toString('hex'),
    key.toString('base64'),
  ]);
  const secrets = [token.slice(-43), basic.slice(-40), secret, operatorTokens[0].slice(-43), ...keys];
  const said = Buffer.concat([...answers, ...stored, ...commands, ...logs.map((log) => Buffer.from(log))]);
  expect(secrets.map((one) => said.includes(one))).toEqual(secrets.map(() => false));
});
