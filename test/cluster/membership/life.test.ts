/**
 * Nodes that are killed, stopped and started again under load: what was acknowledged is there, and stopping is orderly.
 */
import { Agent } from 'node:http';
import { setTimeout as wait } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { eventually } from '../../support/eventually.ts';
import { times } from '../../support/times.ts';
import { type Answer, RawConnection, type Sent, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

/** Between two writes of one client: some are under way at any moment, and the nodes still have time to start. */
const THINK_MS = 15;

let cluster: RealCluster;
/** Key to value of every write that was acknowledged. */
const acknowledged = new Map<string, string>();
let written = 0;

beforeAll(async () => {
  // Long enough for what is asked of a node that is about to stop.
  cluster = await RealCluster.create({ timeouts: { drainNotice: '5s' } });
  await cluster.start();
});
afterAll(() => cluster.remove());

const ask = (id: string, path: string, sent?: Sent): Promise<Answer> => send(cluster.httpPort(id), path, sent);

/** One write of a new key; says whether it was acknowledged by two. */
async function write(id: string): Promise<number> {
  const key = `life-${++written}`;
  const sent = { method: 'PUT', body: `value of ${key}` };
  const answer = await ask(id, `/v1/kv/b/${key}?w=2`, sent).catch(() => undefined);
  if (answer?.status === 204) acknowledged.set(key, sent.body);
  return answer?.status ?? 0;
}

/** Writes to the nodes in turn, `width` at a time, until `stop`; returns the statuses in the order of the answers. */
async function writeUntil(ids: readonly string[], stop: () => boolean, width = 8): Promise<readonly number[]> {
  const statuses: number[] = [];
  const worker = async (_: unknown, i: number) => {
    while (!stop()) {
      statuses.push(await write(ids[(i + statuses.length) % ids.length] ?? 'n1'));
      await wait(THINK_MS);
    }
  };
  await Promise.all(Array.from({ length: width }, worker));
  return statuses;
}

async function expectAllThere(): Promise<void> {
  const lost: string[] = [];
  const agent = new Agent({ keepAlive: true });
  const keys = [...acknowledged.keys()];
  const worker = async (_: unknown, i: number) => {
    for (let at = i; at < keys.length; at += 8) {
      const key = keys[at] ?? '';
      const answer = await ask(`n${(at % 3) + 1}`, `/v1/kv/b/${key}?r=2&timeout=10s`, { agent });
      if (answer.body.toString() !== acknowledged.get(key)) lost.push(`${key}: ${answer.status}`);
    }
  };
  await Promise.all(Array.from({ length: 8 }, worker));
  agent.destroy();
  expect(lost).toEqual([]);
}

describe('kill -9', () => {
  it('of one node under writes: the others go on with w=2, and it comes back', async () => {
    let isOver = false;
    const writing = writeUntil(['n1', 'n3'], () => isOver);
    await eventually(async () => acknowledged.size > 100);
    await cluster.kill(['n2']);
    const before = acknowledged.size;
    await eventually(async () => acknowledged.size > before + 300);
    await cluster.start(['n2']);
    isOver = true;
    const statuses = await writing;
    // In the moment of the kill outcomes may be unknown; nothing else fails.
    expect(statuses.filter((status) => status !== 204 && status !== 504 && status !== 503)).toEqual([]);
    expect(statuses.filter((status) => status !== 204).length).toBeLessThan(statuses.length / 2);
    await expectAllThere();
  });

  it('of all nodes under writes: every acknowledged one is read back', async () => {
    let isOver = false;
    const writing = writeUntil(cluster.ids, () => isOver);
    const before = acknowledged.size;
    await eventually(async () => acknowledged.size > before + 200);
    const killing = cluster.kill();
    isOver = true;
    await Promise.all([writing, killing]);
    await cluster.start();
    await expectAllThere();
  });

  it('of each node in turn, started again each time', async () => {
    let isOver = false;
    const writing = writeUntil(cluster.ids, () => isOver, 4);
    for (let round = 0; round < times({ all: 1, long: 2 }); round++) {
      for (const id of cluster.ids) {
        await cluster.kill([id]);
        await cluster.start([id]);
      }
    }
    isOver = true;
    await writing;
    await expectAllThere();
  });
});

describe('SIGTERM', () => {
  it('answers what is under way, serves on for a moment, takes nothing new then, and ends with 0', async () => {
    const head =
      'PUT /v1/kv/b/draining?w=2 HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 10\r\n\r\n';
    const underWay = new RawConnection(cluster.httpPort('n1')).write(head, 'first');
    await underWay.until(/100 Continue/);
    const node = cluster.process('n1');
    node.child.kill('SIGTERM');
    await cluster.says(node, /n1: stopping \(SIGTERM\)/);
    expect(await ask('n1', '/readyz')).toMatchObject({ status: 503, headers: { connection: 'close' } });
    expect((await ask('n1', '/v1/kv/b/new', { method: 'PUT', body: 'x' })).status).toBe(204);
    const refused = (): Promise<true | undefined> =>
      ask('n1', '/readyz').then(
        () => undefined,
        () => true,
      );
    await eventually(refused);
    underWay.write('-last');
    expect(await underWay.whole()).toMatch(/^HTTP\/1\.1 204 /m);
    const { code, stderr } = await cluster.end(node);
    expect({ code, stderr }).toMatchObject({ code: 0, stderr: expect.not.stringContaining('"level":"error"') });
    expect((await ask('n2', '/v1/kv/b/draining?r=2')).body.toString()).toBe('first-last');
    await cluster.start(['n1']);
  });
});
