/**
 * Every `sh` block of docs/, pasted page by page into a shell beside the packaged cluster, and what it must print.
 * `shell` blocks are for other machines, or do not end: they are tried by hand before a release.
 * The README kills a node, so `first-minute.test.ts` runs it on a cluster of its own.
 */
import { spawn, spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Program } from '../../support/child-process.ts';
import { type Command, isPromised, stepsOf } from '../../tidy/document-rules.ts';
import { documents } from '../../tidy/project-files.ts';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
const BIN = 'node_modules/.bin';
/** Comes between the output of two blocks, and is part of neither. */
const MARK = '--- next block ---';
/** Some pages start several nodes, one after another. */
const PAGE_MS = 300_000;
/** What not every machine has. */
const OPTIONAL = ['python3', 'go', 'java', 'redis-cli'];

/** Kills a node of the cluster that all pages share, so it comes last. */
const KILLS = 'docs/recovery.md';

const pages = documents()
  .filter(({ path }) => path !== 'README.md')
  .map(({ path, text }) => ({ path, ...stepsOf(text) }))
  .filter(({ commands }) => commands.length > 0)
  .sort((a, b) => Number(a.path === KILLS) - Number(b.path === KILLS));

const FOLLOWS = `node node_modules/quorate/docs/examples/live.mjs > live.log &
sleep 2
npx quorate put news today/1 'It rains'
until grep rains live.log; do sleep 1; done
kill $!`;

/**
 * All commands of these pages are those of `quorate`: they must also work in a closed cluster, with a node on each
 * machine.
 */
const ALSO_CLOSED = [
  'cluster-changes',
  'restart',
  'recovery',
  'troubleshooting',
  'backup',
  'import',
  'consistency',
].map((name) => `docs/${name}.md`);

const folder = mkdtempSync(join(tmpdir(), 'quorate-docs-'));
const closed = join(folder, 'closed-cluster');
const clusters: Program[] = [];

beforeAll(async () => {
  for (const one of [folder, closed]) install(one);
  for (const { name, text } of pages.flatMap(({ files }) => files)) writeFileSync(join(folder, name), text);
  // Three addresses of loopback stand for three machines.
  const hosts = ['init', '--hosts', '127.0.2.1,127.0.2.2,127.0.2.3'];
  expect(await new Program('src/main.js', hosts, {}, closed).ended()).toMatchObject({ code: 0 });
  for (const one of [folder, closed]) {
    const cluster = new Program('src/main.js', ['start'], {}, one);
    clusters.push(cluster);
    for (const id of ['n1', 'n2', 'n3']) await cluster.until(new RegExp(`^ready ${id} `, 'm'));
  }
});

afterAll(async () => {
  for (const { child } of clusters) child.kill('SIGTERM');
  await Promise.all(clusters.map((cluster) => cluster.ended()));
  rmSync(folder, { recursive: true, force: true });
});

it('docs/examples/live.mjs shows what is written', () => paste([{ code: FOLLOWS, output: 'today/1 It rains' }]));

describe.each(pages)('$path', ({ path, commands }) => {
  const plain = commands.filter((command) => programOf(command) === undefined);

  it('does what it says when its commands are pasted', { timeout: PAGE_MS }, () => paste(plain));

  if (ALSO_CLOSED.includes(path))
    it('also does so in a closed cluster', { timeout: PAGE_MS }, () => paste(plain, closed));

  for (const command of commands) {
    const program = programOf(command);
    if (program === undefined) continue;
    it.skipIf(spawnSync(program, ['--help']).error !== undefined)(`does so with ${program}`, () => paste([command]));
  }
});

function programOf({ code }: Command): string | undefined {
  return OPTIONAL.find((program) => code.startsWith(`${program} `));
}

/**
 * In one shell, so that a later block has the variables and functions of those before it. Ends at the first command
 * that fails.
 */
async function paste(commands: readonly Command[], cwd = folder): Promise<void> {
  const script = commands.map(({ code }) => `${code}\necho; echo '${MARK}'\n`).join('');
  const shell = spawn('bash', ['-eo', 'pipefail', '-c', script], {
    cwd,
    env: { ...process.env, PATH: `${join(cwd, BIN)}:${process.env.PATH}` },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  });
  const [stdout, stderr] = await Promise.all([text(shell.stdout), text(shell.stderr)]);
  endGroup(shell.pid);
  const outputs = stdout.split(`${MARK}\n`);
  commands.forEach(({ code, output }, i) => {
    const said = `${code}\nprinted:\n${outputs[i]}\n${stderr}`;
    expect(outputs.length, `failed in:\n${said}`).toBeGreaterThan(i + 1);
    if (output !== undefined) expect(isPromised(output, outputs[i] ?? ''), said).toBe(true);
  });
}

/** What the page leaves running, such as a node in the background. */
function endGroup(pid = 0): void {
  try {
    process.kill(-pid, 'SIGKILL');
  } catch {
    // Nothing is left of it.
  }
}

/** What `npm install` of this package leaves in a folder. */
function install(folder: string): void {
  const main = join(ROOT, 'dist/src/main.js');
  chmodSync(main, 0o755);
  mkdirSync(join(folder, BIN), { recursive: true });
  symlinkSync(main, join(folder, BIN, 'quorate'));
  symlinkSync(ROOT, join(folder, 'node_modules/quorate'));
  // The real npx takes longer than most commands that it runs. `installed-package.test.ts` uses it.
  const npx = '#!/bin/sh\nprogram=$1; shift\nexec "$(dirname "$0")/$program" "$@"\n';
  writeFileSync(join(folder, BIN, 'npx'), npx, { mode: 0o755 });
}
