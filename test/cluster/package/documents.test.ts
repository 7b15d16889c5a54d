/**
 * Every `sh` block of docs/, pasted page by page into a shell beside the packaged cluster, and what it must print.
 * `shell` blocks are for other machines, or do not end: they are tried by hand before a release.
 * `first-minute.test.ts` and `tour.test.ts` run the README and the tour on clusters of their own, and kill nodes.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Program } from '../../support/child-process.ts';
import { type Command, stepsOf } from '../../tidy/document-rules.ts';
import { documents } from '../../tidy/project-files.ts';
import { install, PAGE_MS, paste } from '../support/pasted-commands.ts';

/** What not every machine has. */
const OPTIONAL = ['python3', 'go', 'java', 'redis-cli'];

/** Kills a node of the cluster that all pages share, so it comes last. */
const KILLS = 'docs/recovery.md';

const pages = documents()
  .filter(({ path }) => path !== 'README.md' && path !== 'docs/tour.md')
  .map(({ path, text }) => ({ path, ...stepsOf(text) }))
  .filter(({ commands }) => commands.length > 0)
  .sort((a, b) => Number(a.path === KILLS) - Number(b.path === KILLS));

const FOLLOWS = `node node_modules/quorate/docs/examples/live.mjs > live.log &
until grep -m 1 rains live.log; do quorate put news today/1 'It rains'; done
kill $!`;

/** The `quorate` commands of these pages must also work in a closed cluster, with a node on each machine. */
const ALSO_CLOSED = [
  'cluster-changes',
  'upgrade',
  'recovery',
  'troubleshooting',
  'backup',
  'import',
  'consistency',
  'reference/consistency',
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

it('docs/examples/live.mjs shows what is written', () =>
  paste([{ code: FOLLOWS, output: 'today/1 It rains' }], folder));

describe.each(pages)('$path', ({ path, commands }) => {
  const plain = commands.filter((command) => programOf(command) === undefined);

  it('does what it says when its commands are pasted', { timeout: PAGE_MS }, () => paste(plain, folder));

  if (ALSO_CLOSED.includes(path))
    it('also does so in a closed cluster', { timeout: PAGE_MS }, () => paste(plain, closed));

  for (const command of commands) {
    const program = programOf(command);
    if (program === undefined) continue;
    it.skipIf(spawnSync(program, ['--help']).error !== undefined)(`does so with ${program}`, () =>
      paste([command], folder),
    );
  }
});

function programOf({ code }: Command): string | undefined {
  return OPTIONAL.find((program) => code.startsWith(`${program} `));
}
