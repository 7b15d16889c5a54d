/** Nodes that join, leave and move, as processes: what they say, and that they are found. */
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePorts } from '../../../src/testing/free-ports.ts';
import type { Program } from '../../support/child-process.ts';
import { eventually } from '../../support/eventually.ts';
import { jsonOf, type Sent, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
let http: number;
let rpc: number;

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { drainNotice: '0ms' } });
  [http = 0, rpc = 0] = await freePorts(2);
  await cluster.start();
  await expectWritten(cluster.httpPort('n1'), 'k', 'v');
});
afterAll(() => cluster.remove());

/** Three nodes must store it. A fourth member may be down, so a fallback counts. */
async function expectWritten(port: number, key: string, body: string): Promise<void> {
  expect((await send(port, `/v1/kv/b/${key}?w=3&sloppy=true`, { method: 'PUT', body })).status).toBe(204);
}

async function post(path: string, body: object): Promise<number> {
  const sent: Sent = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) };
  return (await send(cluster.httpPort('n1'), path, sent)).status;
}

/**
 * Stages the change and applies it, as an operator does. Plans again if the change before it has only now come to its
 * end.
 */
async function apply(staged: object): Promise<void> {
  expect(await post('/v1/cluster/plan', staged)).toBe(204);
  await eventually(async () => {
    const { epoch } = jsonOf(await send(cluster.httpPort('n1'), '/v1/cluster/plan'));
    return (await post('/v1/cluster/apply', { epoch })) === 204;
  });
}

/**
 * Resolves when every copy is in place. A member that stops before leaves partitions without all owners that a write
 * needs.
 */
async function allInPlace(): Promise<void> {
  await eventually(async () => {
    const { transfers } = jsonOf(await send(cluster.httpPort('n1'), '/v1/cluster/transfers'));
    return Array.isArray(transfers) && transfers.length === 0;
  });
}

interface Listed {
  readonly id: string;
  readonly state: string;
  readonly number: number | null;
  readonly rpc: number;
}

async function listed(id: string, port = cluster.httpPort('n1')): Promise<Listed | undefined> {
  const { members } = jsonOf(await send(port, '/v1/cluster')) as { members: readonly Listed[] };
  return members.find((member) => member.id === id);
}

/** Starts the node with a file that names it alone, and a member under `join`. */
function launch(id: string, ports: readonly [http: number, rpc: number], member: string): Program {
  const file = join(cluster.folder, `${id}-alone.yaml`);
  const own = `{ id: ${id}, host: 127.0.0.1, http: ${ports[0]}, rpc: ${ports[1]}, data: ${id} }`;
  const lines = ['cluster: test', `nodes: [${own}]`, `join: ['127.0.0.1:${cluster.rpcPort(member)}']`];
  writeFileSync(file, `${lines.join('\n')}\ntimeouts: { drainNotice: 0ms }\n`);
  return cluster.launch(id, file);
}

describe('a fourth node', () => {
  it('waits, says how it is let in, and serves once it is', async () => {
    const node = launch('n4', [http, rpc], 'n2');
    const command = `quorate join n4 --yes --url ${cluster.url('n2')}`;
    await cluster.says(node, /^waiting .*\n/m);
    expect(node.stdout.toString()).toBe(`waiting n4 http://127.0.0.1:${http} to be admitted: ${command}\n`);
    for (const path of ['/readyz', '/v1/kv/b/k', '/v1/cluster']) {
      const answer = await send(http, path);
      expect(answer.status, path).toBe(503);
      expect(jsonOf(answer)).toMatchObject({ code: 'not-ready', detail: `n4 waits to be admitted: ${command}` });
    }
    expect(await listed('n4')).toMatchObject({ state: 'waiting', number: null });
    await apply({ kind: 'join', id: 'n4' });
    await cluster.says(node, /^ready n4 /m);
    expect(await listed('n4')).toMatchObject({ number: 4 });
    expect((await send(http, '/v1/kv/b/k?r=3')).body.toString()).toBe('v');
    await expectWritten(http, 'k4', 'v4');
  });

  it('ends when it has left, is refused with its folder, and a new one gets its name', async () => {
    const ended = cluster.end(cluster.process('n4'));
    await apply({ kind: 'leave', id: 'n4' });
    const gone = 'quorate: n4 has left the cluster test for good';
    const { code, stderr } = await ended;
    expect([code, stderr]).toEqual([0, expect.stringContaining(gone)]);
    const again = await cluster.end(launch('n4', [http, rpc], 'n1'));
    expect([again.code, again.stderr, again.stdout.toString()]).toEqual([2, expect.stringContaining(gone), '']);
    renameSync(cluster.dataFolder('n4'), join(cluster.folder, 'old'));
    const young = launch('n4', [http, rpc], 'n1');
    await cluster.says(young, /^waiting n4 /m);
    await apply({ kind: 'join', id: 'n4' });
    await cluster.says(young, /^ready n4 /m);
    expect(await listed('n4')).toMatchObject({ number: 5 });
    await allInPlace();
    await cluster.kill(['n4'], 'SIGTERM');
  });

  it('waits no longer than it is told to', async () => {
    const [ownHttp = 0, ownRpc = 0] = await freePorts(2);
    const node = launch('n5', [ownHttp, ownRpc], 'n1');
    await cluster.says(node, /^waiting n5 /m);
    expect((await cluster.kill(['n5'], 'SIGTERM'))[0]?.code).toBe(0);
  });
});

describe('a member that comes back at another address', () => {
  it('is found again by the others', async () => {
    const [movedHttp = 0, movedRpc = 0] = await freePorts(2);
    await cluster.kill(['n3'], 'SIGTERM');
    const node = launch('n3', [movedHttp, movedRpc], 'n1');
    await cluster.says(node, /^ready n3 /m);
    await eventually(async () => (await listed('n3'))?.rpc === movedRpc);
    await expectWritten(cluster.httpPort('n2'), 'k', 'all three have it');
    await expectWritten(movedHttp, 'k', 'also from there');
  });
});
