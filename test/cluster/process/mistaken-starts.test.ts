/**
 * Nodes that are started where they must not be: a second time, or on the data folder of another cluster (rule
 * cluster-identity). Real folders, real processes.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePorts } from '../../../src/testing/free-ports.ts';
import type { Program } from '../../support/child-process.ts';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
const put = (id: string, path: string, body: string) => send(cluster.httpPort(id), path, { method: 'PUT', body });
const get = async (id: string, path: string) => (await send(cluster.httpPort(id), path)).body.toString();

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { drainNotice: '0ms' } });
  await cluster.start();
});
afterAll(() => cluster.remove());

/** Another cluster.yaml of the same folder. */
function fileWith(name: string, change: (text: string) => string): string {
  const file = join(cluster.folder, name);
  writeFileSync(file, change(readFileSync(cluster.file, 'utf8')));
  return file;
}

/** The node ends, says why in one line, and never said that it was ready. */
async function expectEnd(program: Program, code: number, reason: RegExp): Promise<void> {
  const end = await cluster.end(program);
  const said = end.stderr.split('\n').filter((line) => line.startsWith('quorate: '));
  expect({ code: end.code, reported: said, stdout: end.stdout.toString() }).toEqual({
    code,
    reported: [expect.stringMatching(reason)],
    stdout: '',
  });
}

describe('a node that runs, started a second time elsewhere', () => {
  /** The node as it is on another machine by mistake: everything is the same, but for where it listens. */
  async function elsewhere(data: string): Promise<string> {
    const [http = 0, rpc = 0] = await freePorts(2);
    const own = `http: ${cluster.httpPort('n3')}, rpc: ${cluster.rpcPort('n3')}, data: n3`;
    return fileWith('elsewhere.yaml', (text) => text.replace(own, `http: ${http}, rpc: ${rpc}, data: ${data}`));
  }

  it.each(['empty', 'copied'])('ends and names the first, which goes on undisturbed: %s folder', async (data) => {
    if (data === 'copied') {
      await cluster.kill(['n3'], 'SIGTERM');
      cluster.copyFolder('n3', data);
      await cluster.start(['n3']);
    }
    const { stderr: before } = cluster.process('n3');
    const second = cluster.run(['start', '--config', await elsewhere(data), '--node', 'n3']);
    await expectEnd(second, 1, new RegExp(`n3 runs already, at 127\\.0\\.0\\.1:${cluster.rpcPort('n3')}`));
    for (const id of cluster.ids) expect((await put(id, `/v1/kv/b/${id}?w=3`, id)).status).toBe(204);
    expect(cluster.process('n3').stderr).toBe(before);
  });
});

/** A cluster of the same name, in which n3 is the only node. */
const ofOneNode = (text: string): string =>
  text
    .replace(/^ {2}- \{ id: n[12].*\n/gm, '')
    .replace('n: 3', 'n: 1')
    .replace('data: n3', 'data: foreign');

describe('a data folder of another cluster of the same name', () => {
  it('is refused at the start, naming both, and nothing of it is seen', async () => {
    for (const key of ['a', 'b']) expect((await put('n1', `/v1/kv/b/${key}?w=3`, 'ours')).status).toBe(204);
    await cluster.kill(['n3'], 'SIGTERM');
    await cluster.says(cluster.launch('n3', fileWith('foreign.yaml', ofOneNode)), /^ready n3 /m);
    for (const key of ['a', 'b']) expect((await put('n3', `/v1/kv/b/${key}?w=1`, 'theirs')).status).toBe(204);
    await cluster.kill(['n3'], 'SIGTERM');
    const own = cluster.copyFolder('n3', 'own');
    cluster.restoreFolder('n3', join(cluster.folder, 'foreign'));
    const both = /belong to two clusters, both named test: [\w-]{16} and [\w-]{16}: point `data` at the right folder/;
    await expectEnd(cluster.launch('n3'), 2, both);
    for (const id of ['n1', 'n2']) expect(await get(id, '/v1/kv/b/a?r=2')).toBe('ours');
    cluster.restoreFolder('n3', own);
    await cluster.start(['n3']);
    for (const key of ['a', 'b']) expect(await get('n3', `/v1/kv/b/${key}?r=3`)).toBe('ours');
  });
});
