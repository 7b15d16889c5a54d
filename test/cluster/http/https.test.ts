/**
 * A cluster as `quorate init --hosts` makes it: its operator types nothing, a program has a token, and nobody else gets
 * in.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { type Finished, Program } from '../../support/child-process.ts';
import { quorate } from '../../support/command-line.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-https-'));
const file = join(folder, 'cluster.yaml');
/** Where an operator would be: beside the two files. */
const inFolder = (...args: readonly string[]): Promise<Finished> =>
  new Program('src/main.js', args, {}, folder).finish();
let node: Program;
let address: string;

beforeAll(async () => {
  expect(await inFolder('init', '--hosts', '127.0.0.1')).toMatchObject({ code: 0 });
  const [http = 0, rpc = 0] = await freePorts(2);
  const text = readFileSync(file, 'utf8').replace('http: 8081', `http: ${http}`).replace('rpc: 9081', `rpc: ${rpc}`);
  writeFileSync(file, text);
  address = `127.0.0.1:${http}`;
  node = new Program('src/main.js', ['start'], {}, folder);
  await node.until(new RegExp(`^ready n1 https://${address}$`, 'm'));
});
afterAll(async () => {
  node.child.kill('SIGTERM');
  const { code } = await node.ended();
  rmSync(folder, { recursive: true });
  expect(code).toBe(0);
});

it('commands beside its files need no options, and others get nowhere', async () => {
  expect(await inFolder('put', 'carts', '42', 'milk')).toMatchObject({ code: 0, stderr: '' });
  const read = await quorate(['get', 'carts', '42', '--config', file]);
  expect([read.code, read.stdout.toString()]).toEqual([0, 'milk']);
  const stranger = await quorate(['get', 'carts', '42', '--url', address]);
  expect(stranger).toMatchObject({ code: 1, stderr: expect.stringContaining('(https-required)') });
});

it('a program uses it with its token and the certificate that `quorate ca` prints', async () => {
  const ca = (await quorate(['ca', '--config', file])).stdout;
  const added = await quorate(['token', 'add', 'web', '--write', 'carts', '--config', file]);
  const [token = ''] = /qt_\S+/.exec(added.stdout.toString()) ?? [];
  const client = new QuorateClient([address], { token, ca, ringAware: true });
  await client.put('carts', '43', 'bread');
  expect(await client.get('carts', '43')).toMatchObject({ kind: 'value' });
  await expect(client.get('users', 'ada')).rejects.toMatchObject({ code: 'forbidden' });
  await expect(new QuorateClient([address], { ca }).get('carts', '43')).rejects.toMatchObject({ code: 'unauthorized' });
});
