/** Programs that need pub/sub, as their packages have them. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline/promises';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it, onTestFinished, type TestContext } from 'vitest';
import { RealCluster } from '../support/real-cluster.ts';
import { besideItsPackages, MISSING, PYTHON } from './redis-packages.ts';

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await RealCluster.create();
  await cluster.start();
});
afterAll(() => cluster.remove());

const portOf = (id: string): string => String(cluster.httpPort(id));

/** Starts a program of `test/programs`. `succeeds` awaits its end, and skips the test if a package is missing. */
function start(command: string, script: string, args: readonly string[]) {
  const program = spawn(command, [besideItsPackages(script), ...args]);
  onTestFinished(() => void program.kill());
  const ended = Promise.all([once(program, 'exit').catch(() => [MISSING]), text(program.stderr)]);
  const succeeds = async (skip: TestContext['skip']): Promise<void> => {
    const [[code], errors] = await ended;
    if (code === MISSING) skip(`the packages of ${script} are not installed`);
    expect(code, errors).toBe(0);
  };
  return { program, succeeds };
}

it.for(['defaults', 'without-ack-emulation'])(
  'Celery runs tasks at another node, and returns their results: %s',
  async (part, { skip }) => {
    await start(PYTHON, 'celery_tasks.py', [part, portOf('n1'), portOf('n2')]).succeeds(skip);
  },
);

it('Socket.IO broadcasts between servers at different nodes, and again after one node is killed', async ({ skip }) => {
  const { program, succeeds } = start(process.execPath, 'socket-io.mjs', cluster.ids.map(portOf));
  for await (const port of createInterface({ input: program.stdout })) {
    const victims = cluster.ids.filter((id) => portOf(id) === port);
    expect(victims).toHaveLength(1);
    await cluster.kill(victims);
    onTestFinished(() => cluster.start(victims));
    program.stdin.write('killed\n');
  }
  await succeeds(skip);
});
