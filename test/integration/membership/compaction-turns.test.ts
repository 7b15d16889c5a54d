import { describe, expect, it } from 'vitest';
import { FatalError } from '../../../src/platform/contracts/errors.ts';
import type { Compaction } from '../../../src/platform/contracts/ports.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

/** A compaction that runs until the test ends it. */
class HeldCompaction implements Compaction {
  isWanted = false;
  isRunning = false;
  completed = 0;
  readonly failures = 0;
  end: (error?: Error) => void = () => {};

  isDue = async (): Promise<boolean> => this.isWanted;
  stop = async (): Promise<void> => this.end();

  async run(): Promise<void> {
    this.isRunning = true;
    await new Promise<void>((resolve, reject) => {
      this.end = (error) => (error === undefined ? resolve() : reject(error));
    });
    this.isRunning = false;
    this.isWanted = false;
    this.completed++;
  }
}

/** Longer than a node needs to take a free turn. */
const TURN_MS = 4000;

async function started() {
  const cluster = new InProcessCluster({ nodes: 3, partitions: 4 });
  const held = { n1: new HeldCompaction(), n2: new HeldCompaction(), n3: new HeldCompaction() };
  for (const [id, compaction] of Object.entries(held)) cluster.compactions.set(id, compaction);
  await cluster.start();
  return { cluster, ...held, all: Object.values(held) };
}

describe('nodes that want to compact their state files', () => {
  it('all do, one at a time', async () => {
    const { cluster, all } = await started();
    for (const one of all) one.isWanted = true;
    for (const _ of all) {
      await cluster.pass(TURN_MS);
      const running = all.filter(({ isRunning }) => isRunning);
      expect(running).toHaveLength(1);
      running[0]?.end();
    }
    await cluster.pass(1);
    expect(all.map(({ completed }) => completed)).toEqual([1, 1, 1]);
  });

  it('wait for one that has begun, whatever its id, but not once it hangs', async () => {
    const { cluster, n1, n3 } = await started();
    n3.isWanted = true;
    await cluster.until(() => n3.isRunning, 'the turn of n3');
    n1.isWanted = true;
    await cluster.pass(TURN_MS);
    expect(n1.isRunning).toBe(false);
    cluster.pause('n3');
    await cluster.pass(TURN_MS);
    expect(n1.isRunning).toBe(true);
  });

  it('end if the compaction leaves the store unusable', async () => {
    const { cluster, n1 } = await started();
    n1.isWanted = true;
    await cluster.until(() => n1.isRunning, 'the turn of n1');
    const error = new FatalError('the name is not durable');
    n1.end(error);
    await cluster.pass(1);
    expect(cluster.fatal.get('n1')).toBe(error);
  });
});
