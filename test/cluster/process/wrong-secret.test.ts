/** What `quorate status` says of a node that runs with another secret. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { newSecret } from '../../../src/platform/system/cluster-secret.ts';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { Program } from '../../support/child-process.ts';

it('names the secret, and does not ask to start the node, before and after the cluster is created', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-secret-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const ports = await freePorts(4);
  const nodes = [0, 1].map((i) => ({ id: `n${i + 1}`, host: '127.0.0.1', http: ports[i], rpc: ports[i + 2] }));
  const settings = { cluster: 'shop', partitions: 8, replication: { n: 2 }, nodes };
  writeFileSync(join(folder, 'cluster.yaml'), JSON.stringify(settings));
  const [right, wrong] = [newSecret(), newSecret()];
  const quorate = (command: string, node: string, secret: string) =>
    new Program('src/main.js', [command, '--node', node], { QUORATE_SECRET: secret }, folder);
  const start = (node: string, secret: string) => {
    const program = quorate('start', node, secret);
    const kill = async (): Promise<void> => {
      program.child.kill('SIGKILL');
      await program.ended();
    };
    onTestFinished(kill);
    return kill;
  };
  const status = async () => `${(await quorate('status', 'n1', right).finish()).stdout}`;
  const untilSaid = (text: string) => expect.poll(status, { timeout: 60_000 }).toContain(text);

  start('n1', right);
  for (const _ of ['before', 'after']) {
    const killWrong = start('n2', wrong);
    await untilSaid('the remote node has another secret');
    expect(await status()).not.toMatch(/start n2/i);
    await killWrong();
    const killRight = start('n2', right);
    await untilSaid('All is well');
    await killRight();
  }
});
