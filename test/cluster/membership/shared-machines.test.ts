/**
 * A cluster of the release before, whose nodes each name a machine of their own, is upgraded with the right machines,
 * warned and mended while it serves.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { releasedProgram } from '../../support/releases.ts';
import { keyOfEachPartition } from '../support/partition-keys.ts';
import { RealCluster } from '../support/real-cluster.ts';

const released = await releasedProgram();
const MACHINES = 3;
const WRITERS = 4;
/** Between two writes of a writer, which would otherwise take all processor time. */
const THINK_MS = 20;

describe('two nodes on each of three machines', () => {
  let cluster: RealCluster;
  let client: QuorateClient;
  beforeEach(async () => {
    cluster = await RealCluster.create({ nodes: 2 * MACHINES, hosts: MACHINES, timeouts: { drainNotice: '0ms' } });
    client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
    const right = readFileSync(cluster.file, 'utf8');
    writeFileSync(cluster.file, right.replace(/data: (\w+)/g, '$&, machine: $1'));
    await Promise.all(cluster.ids.map((id) => isReady(id, released)));
    writeFileSync(cluster.file, right);
  });
  afterEach(() => cluster.remove());

  const isReady = (id: string, main?: string) =>
    cluster.says(cluster.launch(id, cluster.file, main), new RegExp(`^ready ${id} `, 'm'));

  /** What the command prints. */
  async function quorate(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await cluster.run([...args, '--config', cluster.file]).ended();
    expect(code, stderr).toBe(0);
    return stdout.toString();
  }

  /** Partitions that have two copies on one machine. */
  async function shared(): Promise<number> {
    const { partitions } = await client.ring();
    return partitions.filter(({ owners }) => new Set(owners.map((id) => cluster.host(id))).size < owners.length).length;
  }

  /** Writes each key to itself, several at a time. The result ends that, and has the keys of each writer. */
  function write(): () => Promise<readonly (readonly string[])[]> {
    let isOver = false;
    const writer = async (_: unknown, name: number): Promise<readonly string[]> => {
      const keys: string[] = [];
      while (!isOver) {
        const key = `${name} ${keys.length}`;
        await client.put('b', key, key, { idempotencyKey: key });
        keys.push(key);
        await wait(THINK_MS);
      }
      return keys;
    };
    const writing = Promise.all(Array.from({ length: WRITERS }, writer));
    // Heard when it ends.
    writing.catch(() => undefined);
    return () => {
      isOver = true;
      return writing;
    };
  }

  async function seesNoneDown(id: string): Promise<boolean> {
    const { members } = await new QuorateClient([cluster.url(id)]).cluster();
    return members.every(({ seenAs }) => seenAs !== 'down');
  }

  async function upgradeAll(): Promise<void> {
    for (const id of cluster.ids) {
      await cluster.kill([id], 'SIGTERM');
      await isReady(id);
      // The manual goes on when all is well. That a busy machine has slow disks, and nodes that are late, does not
      // matter here.
      await expect.poll(async () => (await Promise.all(cluster.ids.map(seesNoneDown))).every(Boolean)).toBe(true);
    }
  }

  it('get their copies apart under load, and then do without any one machine', async () => {
    expect(await shared()).toBeGreaterThan(0);
    const end = write();
    const mend = async (): Promise<void> => {
      await upgradeAll();
      expect(await quorate('status')).toMatch(
        /Up to \d+ of 256 partitions would lose their quorum with one machine: `quorate plan` shows which copies to move\.\n/,
      );
      expect(await quorate('plan')).toContain(', and on at least 2 -> 3 machines\n');
      await quorate('apply');
      expect(await quorate('status', '--wait')).not.toContain('with one machine');
      expect(await shared()).toBe(0);
    };
    await mend().finally(end);
    const written = await end();

    const lost = cluster.ids.filter((id) => cluster.host(id) === cluster.host('n1'));
    await cluster.kill(lost);
    const others = new QuorateClient(cluster.ids.filter((id) => !lost.includes(id)).map((id) => cluster.url(id)));
    const read = async (keys: readonly string[]): Promise<void> => {
      for (const key of keys) {
        const found = await others.get('b', key);
        expect(found.kind === 'value' && found.text()).toBe(key);
      }
    };
    await Promise.all(written.map(read));
    for (const key of await keyOfEachPartition('b')) await others.put('b', key, key, { sloppy: false });
  });
});
