/** What the tests of compatibility need from earlier releases: the data that each wrote, and the latest program. */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { registryEnvironment } from './registry.ts';

const PREVIOUS = { version: '0.15.0', commit: '09d9c6d4b624b2d3394dc7cbe5abc506a226f96f' };

/** Vitest runs this file where it is, and `npm run faults` its compiled copy in `dist/`. */
const ROOT = fileURLToPath(new URL(import.meta.url.endsWith('.ts') ? '../..' : '../../..', import.meta.url));
const FIXTURES = join(ROOT, 'test/fixtures/releases');
const CACHE = join(ROOT, '.cache/releases');
const STEP_MS_MAX = 600_000;

type Archives = readonly (readonly [release: string, file: string])[];

/** For each release, an archive with the data folders of a cluster of three nodes. */
export const releasedData = (): Archives => archivesIn(FIXTURES);

/** For each release that has continuous backups, an archive with one of a cluster of three nodes. */
export const releasedContinuousBackups = (): Archives => archivesIn(join(FIXTURES, 'continuous'));

function archivesIn(folder: string): Archives {
  const names = readdirSync(folder).filter((name) => name.endsWith('.tar.gz'));
  return names.map((name) => [basename(name, '.tar.gz'), join(folder, name)]);
}

/** Returns the path of the previous release's program. The first call in a clone builds it from git history. */
export async function releasedProgram(): Promise<string> {
  const folder = join(CACHE, PREVIOUS.commit);
  const program = join(folder, 'dist/src/main.js');
  if (existsSync(program)) return program;

  await requireHistory();
  await mkdir(CACHE, { recursive: true });
  // Only a complete build gets the final name, so an interrupted one is never used.
  const draft = await mkdtemp(`${folder}-`);
  try {
    await build(draft);
    await rename(draft, folder);
  } catch (error) {
    // Another process may have finished the same build first.
    if (!existsSync(program)) throw error;
  } finally {
    await rm(draft, { recursive: true, force: true });
  }
  return program;
}

async function requireHistory(): Promise<void> {
  const { version, commit } = PREVIOUS;
  try {
    await run(ROOT, 'git', 'cat-file', '-e', commit);
  } catch (cause) {
    const problem = `release ${version} is built from commit ${commit}, which is not in this copy of the repository`;
    throw new Error(`${problem}: use a full clone, or run \`git fetch --unshallow\` in a shallow one`, { cause });
  }
}

async function build(folder: string): Promise<void> {
  const archive = join(folder, 'source.tar');
  await run(ROOT, 'git', 'archive', '--output', archive, PREVIOUS.commit);
  await run(folder, 'tar', '-xf', archive);
  await rm(archive);
  await run(folder, 'npm', 'ci', '--include=dev', '--ignore-scripts', '--prefer-offline', '--no-audit');
  await run(folder, 'npm', 'run', 'build');
}

async function run(cwd: string, program: string, ...args: readonly string[]): Promise<void> {
  await promisify(execFile)(program, args, { cwd, env: registryEnvironment(), timeout: STEP_MS_MAX });
}
