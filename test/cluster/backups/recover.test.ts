/**
 * `quorate recover`: two of three data folders are lost, and the third has what was written to all (E8). Real folders,
 * real processes.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { eventually } from '../../support/eventually.ts';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
const recover = (...options: string[]) => cluster.run(['recover', '--data', cluster.dataFolder('n3'), ...options]);
const get = (id: string, path: string) => send(cluster.httpPort(id), path);

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { drainNotice: '0ms' } });
  await cluster.start();
  for (let i = 0; i < 10; i++) {
    const sent = { method: 'PUT', body: `value ${i}` };
    expect((await send(cluster.httpPort('n1'), `/v1/kv/b/${i}?w=all`, sent)).status).toBe(204);
  }
});
afterAll(() => cluster.remove());

describe('quorate recover', () => {
  it('refuses a folder that is in use, one that is none, and a group that has its majority', async () => {
    expect(await recover('--yes').finish()).toMatchObject({ code: 1, stderr: expect.stringContaining('is using it') });
    const none = join(cluster.folder, 'none');
    const refusal = await cluster.run(['recover', '--data', none, '--yes']).finish();
    expect(refusal).toMatchObject({ code: 2, stderr: expect.stringContaining('is not the data folder of a node') });
    expect(readdirSync(cluster.folder)).not.toContain('none');
    await cluster.kill(['n3'], 'SIGTERM');
    const { code, stderr } = await recover('--yes').finish();
    expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringMatching(/n1, n2 still run: .* Start n3/) });
  });

  it('says what it does and what may be missing, and changes nothing without a yes', async () => {
    await cluster.kill(['n1', 'n2'], 'SIGTERM');
    for (const id of ['n1', 'n2']) cluster.wipe(id);
    const { code, stdout, stderr } = await recover().finish('n\n');
    expect({ code, stderr }).toEqual({ code: 1, stderr: 'quorate: nothing was changed\n' });
    for (const text of ['n3 in cluster test', 'What may be missing', 'n3 has 256 of 256', '[y/N]'])
      expect(stdout.toString()).toContain(text);
    expect((await recover().finish()).code).toBe(1);
  });

  it('brings the cluster back, with all that was written to every owner', async () => {
    const { code, stdout } = await recover().finish('yes\n');
    expect({ code, stdout: stdout.toString() }).toEqual({
      code: 0,
      stdout: expect.stringMatching(/is ready \(recovery \d+\)\. Start n3\.\nThen start n1, n2: /),
    });
    await cluster.start();
    for (const id of cluster.ids) {
      for (let i = 0; i < 10; i++) {
        const isThere = async () => (await get(id, `/v1/kv/b/${i}?r=1`)).body.toString() === `value ${i}`;
        await eventually(isThere);
      }
    }
  });
});
