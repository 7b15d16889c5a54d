/** Failures on a machine with several processes: what its supervisor does, and what its operator does. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import type { Program } from '../../support/child-process.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { RawConnection } from '../support/http-request.ts';
import { MACHINES, RealMachines } from '../support/real-machines.ts';

let machines: RealMachines;
let first: Program;

beforeAll(async () => {
  machines = await RealMachines.create();
  [first] = (await Promise.all(MACHINES.map((machine) => machines.start(machine, 2)))) as [Program];
  await allAreUp();
});
afterAll(() => machines.remove());

async function allAreUp(): Promise<void> {
  await machines.ready();
  const client = new QuorateClient([machines.url('b')]);
  await eventually(async () => (await client.cluster()).members.every(({ seenAs }) => seenAs === 'up'));
}

it('the connections of a process that hangs go to another one, and it is replaced; a drained process is not', async () => {
  const drain = ['drain', '--url', machines.url('b')];
  expect((await quorate(drain)).code).toBe(0);
  const drained = machines.pidOf('b.2');
  const pid = machines.pidOf('a.2');
  process.kill(pid, 'SIGSTOP');
  const request = 'GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n';
  const connections = Array.from({ length: 40 }, () => new RawConnection(machines.port).write(request));
  const answered = (): number => connections.filter(({ received }) => received.startsWith('HTTP/1.1 200')).length;
  // Only the connection that the process might still read has to wait for its end.
  await eventually(async () => answered() >= 39);
  expect(first.stderr).not.toContain('a.2 hangs');
  await first.until(/a\.2 hangs: killing it[\s\S]*a\.2 was ended by SIGKILL: it starts again/);
  await eventually(async () => answered() === 40);
  for (const { socket } of connections) socket.destroy();
  expect(machines.pidOf('b.2')).toBe(drained);
  expect((await quorate([...drain, '--cancel'])).code).toBe(0);
  await allAreUp();
  expect(machines.pidOf('a.2')).not.toBe(pid);
});

it('a pause of the whole machine is not taken for a hang', async () => {
  const processes = [machines.pidOf('a'), machines.pidOf('a.2')];
  const all = [Number(first.child.pid), ...processes];
  for (const pid of all) process.kill(pid, 'SIGSTOP');
  // Longer than a stopped process is tolerated. The supervisor wakes first.
  await setTimeout(12_000);
  for (const pid of all) {
    process.kill(pid, 'SIGCONT');
    await setTimeout(500);
  }
  await allAreUp();
  expect([machines.pidOf('a'), machines.pidOf('a.2')]).toEqual(processes);
});

it('a process that was drained and then stopped stays down until its machine is restarted', async () => {
  const config = ['--config', join(machines.folder, 'a.yaml')];
  expect((await quorate(['drain', '--node', 'a.2', ...config])).code).toBe(0);
  process.kill(machines.pidOf('a.2'), 'SIGTERM');
  await first.until(/a\.2 was drained or has left the cluster: it stays down/);
  expect(await machines.stop('a')).toBe(0);
  first = await machines.start('a', 2);
  await allAreUp();
});

it('a process that is omitted before it has left is reported, with the way back', async () => {
  await machines.stop('c');
  const smaller = await machines.start('c', 1);
  await smaller.until(/c\.2 is a member of this cluster, but `processes` of c is too low/);
  const client = new QuorateClient([machines.url('a')]);
  await eventually(async () =>
    (await client.health()).problems.some(({ action }) => action.includes('If `processes` was lowered')),
  );
  await machines.stop('c');
  await machines.start('c', 2);
  await allAreUp();
});

it('catch-up --except applies to all processes of both machines', async () => {
  await machines.stop('b');
  await machines.stop('c');
  for (const node of ['b', 'b.2']) rmSync(join(machines.folder, node), { recursive: true });
  await machines.stop('a');
  expect((await quorate(['recover', '--data', join(machines.folder, 'a'), '--yes'])).code).toBe(0);
  await Promise.all([machines.start('a', 2), machines.start('b', 2)]);
  const catchUp = async (machine: 'a' | 'b', ...args: string[]): Promise<string> =>
    (await quorate(['catch-up', '--url', machines.url(machine), ...args])).stdout.toString();
  for (const machine of ['a', 'b'] as const) {
    await eventually(async () => (await catchUp(machine)).match(/catches up/g)?.length === 2);
    await eventually(async () => (await catchUp(machine, '--except', 'c')) !== '');
  }
  await eventually(async () => (await catchUp('b')) === 'b serves all its partitions\nb.2 serves all its partitions\n');
});
