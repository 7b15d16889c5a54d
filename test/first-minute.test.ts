/** The README's commands and its program, on the cluster that `npm start` starts, but with free ports. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { freePorts } from '../src/testing/free-ports.ts';
import { Program } from './support/child-process.ts';
import { isPromised, stepsOf } from './tidy/document-rules.ts';

const ROOT = fileURLToPath(new URL('../', import.meta.url));
const IDS = ['n1', 'n2', 'n3'];
const ORDER = 'http://127.0.0.1:8081/v1/kv/orders/1';
const folder = mkdtempSync(join(tmpdir(), 'quorate-first-'));
const programs: Program[] = [];
/**
 * Puts free ports in the place of those that `cluster.yaml` and the README name, where the reader's own cluster may
 * run.
 */
let atFreePorts: (text: string) => string;

function run(...args: readonly string[]): Program {
  const program = new Program('src/main.js', args, {}, folder);
  programs.push(program);
  return program;
}

function sh(code: string): string {
  const { status, stdout, stderr } = spawnSync('bash', ['-eo', 'pipefail', '-c', atFreePorts(code)], {
    cwd: folder,
    encoding: 'utf8',
  });
  expect(status, `${code}\n${stdout}${stderr}`).toBe(0);
  return stdout;
}

async function areReady(program: Program, ids: readonly string[]): Promise<void> {
  for (const id of ids) await program.until(new RegExp(`^ready ${id} `, 'm'));
}

beforeAll(async () => {
  const ports = await freePorts(2 * IDS.length);
  const named = IDS.flatMap((_, i) => [`808${i + 1}`, `908${i + 1}`]);
  atFreePorts = (text) => text.replace(/\b[89]08[123]\b/g, (port) => `${ports[named.indexOf(port)]}`);
  writeFileSync(join(folder, 'cluster.yaml'), atFreePorts(readFileSync(join(ROOT, 'cluster.yaml'), 'utf8')));
});

afterAll(async () => {
  for (const { child } of programs) child.kill('SIGKILL');
  await Promise.all(programs.map((program) => program.ended()));
  rmSync(folder, { recursive: true, force: true });
});

it('works as the README says, through the loss of a node and its return', async () => {
  const cluster = run('start');
  await areReady(cluster, IDS);

  const readme = readFileSync(join(ROOT, 'README.md'), 'utf8');
  const { commands, files } = stepsOf(readme);
  expect(commands.length).toBeGreaterThan(1);
  for (const { code, output = 'no output' } of commands) {
    const printed = sh(code);
    expect(isPromised(output, printed), `${code}\nprinted:\n${printed}`).toBe(true);
  }
  expect(sh('curl -s http://127.0.0.1:8081/v1/kv/carts/42')).toContain('"code":"not-found"');

  sh(/`(kill -9 [^`]+)`/.exec(readme)?.[1] ?? 'false');
  await cluster.until(/n3 was ended by SIGKILL/);
  await expect.poll(() => sh(`curl -s ${ORDER}?r=3`), { timeout: 20_000 }).toContain('"code":"quorum-impossible"');
  expect(JSON.parse(sh(`curl -s -X PUT ${ORDER}?w=3 -d lost`))).toMatchObject({ status: 503, outcome: 'not_applied' });
  expect(sh(`curl -sf ${ORDER}`)).toBe('paid');
  sh(`curl -sf -X PUT ${ORDER}?w=2 -d packed`);

  const returned = run('start', '--node', 'n3');
  await areReady(returned, ['n3']);
  await expect.poll(() => sh('curl -s http://127.0.0.1:8083/v1/kv/orders/1?r=1'), { timeout: 20_000 }).toBe('packed');
  sh(`curl -sf --retry 5 -X PUT ${ORDER}?w=3 -d shipped`);

  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules/quorate'));
  for (const { name, text } of files) writeFileSync(join(folder, name), atFreePorts(text));
  expect(sh('NO_COLOR=1 node first.mjs')).toBe("[ 'milk' ]\n");

  for (const { child } of programs) child.kill('SIGTERM');
  expect((await returned.ended()).code).toBe(0);
  // A node that was killed counts as a failure of the whole.
  expect(await cluster.ended()).toMatchObject({ code: 1, stderr: expect.not.stringContaining('"level":"error"') });
});
