/** A member that has left, or was removed as lost, is refused for ever, and its name may be reused. */
import { beforeEach, describe, expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import type { TestDisk } from '../../support/faulty-ports.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { change, memberOf, writeFile } from '../../support/newcomers.ts';

const n4 = nodeId('n4');
let cluster: InProcessCluster;
const GONE = { exitCode: 2, message: expect.stringContaining('n4 has left the cluster test for good') };
const ends = (id: string) => cluster.until(() => cluster.fatal.has(id), `${id} to end`);

/** Starts n4, and admits it. Returns its data folder. */
async function letIn(): Promise<TestDisk> {
  writeFile(cluster, 'n4');
  await cluster.launch('n4');
  await cluster.until(() => cluster.node('n4').membership.admission !== undefined, 'n4 to wait');
  await change(cluster, 'n1', { kind: 'join', id: n4 });
  await cluster.until(() => cluster.node('n4').membership.servingState.actor !== undefined, 'n4 to be granted');
  return cluster.disk('n4');
}

/** The node hands over its data, and leaves. */
async function leave(): Promise<void> {
  await change(cluster, 'n1', { kind: 'leave', id: n4 });
  await cluster.until(() => memberOf(cluster, 'n4') === undefined, 'n4 to be gone');
}

const giveUp = () => change(cluster, 'n1', { kind: 'replace', dead: n4, with: nodeId('n3') });

beforeEach(async () => {
  cluster = new InProcessCluster();
  await cluster.start();
});

describe('a member that leaves', () => {
  it('ends by itself without an error, and is refused when it is started again', async () => {
    await letIn();
    await leave();
    await ends('n4');
    expect(cluster.fatal.get('n4')).toMatchObject({ ...GONE, exitCode: 0 });
    await cluster.crash('n4');
    cluster.fatal.clear();
    await cluster.launch('n4');
    await ends('n4');
    expect(cluster.fatal.get('n4')).toMatchObject(GONE);
  });

  it('gives its name to a new node with another number, and its folder is refused for ever', async () => {
    const old = await letIn();
    await leave();
    await cluster.crash('n4');
    cluster.wipe('n4');
    cluster.fatal.clear();
    const young = await letIn();
    expect(memberOf(cluster, 'n4')?.number).toBe(5);
    await cluster.crash('n4');
    cluster.restore('n4', old);
    await cluster.launch('n4');
    await ends('n4');
    expect(cluster.fatal.get('n4')).toMatchObject(GONE);
    await cluster.crash('n4');
    cluster.fatal.clear();
    cluster.restore('n4', young);
    await cluster.start(['n4']);
    expect(memberOf(cluster, 'n4')).toMatchObject({ number: 5, raft: 5 });
    expect(cluster.fatal.size).toBe(0);
  });

  it('gives its name to a new node also if it had lost its folder once, and so had a greater Raft id', async () => {
    await letIn();
    await cluster.crash('n4');
    cluster.wipe('n4');
    await cluster.start(['n4']);
    await leave();
    await cluster.crash('n4');
    cluster.wipe('n4');
    cluster.fatal.clear();
    await letIn();
    expect(memberOf(cluster, 'n4')).toMatchObject({ number: 5, raft: 5 });
  });
});

describe('a member that was given up', () => {
  it('ends with an error if it runs', async () => {
    await letIn();
    await giveUp();
    await ends('n4');
    expect(cluster.fatal.get('n4')).toMatchObject(GONE);
  });

  it('is refused when it comes back, also if nobody can be asked at first', async () => {
    await letIn();
    await cluster.crash('n4');
    await giveUp();
    const isCut = { now: true };
    cluster.loses = (from, to) => isCut.now && (from === 'n4' || to === 'n4');
    await cluster.launch('n4');
    await cluster.pass(5000);
    expect(cluster.fatal.size).toBe(0);
    isCut.now = false;
    await ends('n4');
    expect(cluster.fatal.get('n4')).toMatchObject(GONE);
  });

  it('ends if it was cut off when that happened', async () => {
    await letIn();
    for (const id of cluster.ids) cluster.cut('n4', id);
    await giveUp();
    await cluster.pass(5000);
    expect(cluster.fatal.size).toBe(0);
    for (const id of cluster.ids) cluster.mend('n4', id);
    await ends('n4');
    expect(cluster.fatal.get('n4')).toMatchObject(GONE);
  });
});
