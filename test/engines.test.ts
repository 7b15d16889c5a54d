/** npm warns about a dependency that does not accept the running Node.js, and refuses it with `--engine-strict`. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';

interface Locked {
  readonly dev?: boolean;
  readonly cpu?: readonly string[];
  readonly engines?: { readonly node?: string };
}

const semver: {
  minVersion(range: string): { readonly version: string; readonly major: number; readonly minor: number };
  intersects(first: string, second: string): boolean;
  subset(part: string, whole: string): boolean;
} = createRequire(import.meta.url)('semver');

const pathOf = (name: string): string => fileURLToPath(new URL(`../${name}`, import.meta.url));
const read = (name: string): string => readFileSync(pathOf(name), 'utf8');
const packages = Object.entries<Locked>(JSON.parse(read('package-lock.json')).packages);
const supported: string = JSON.parse(read('package.json')).engines.node;

const refusing = (some: typeof packages, accepts: (range: string) => boolean): readonly string[] =>
  some
    .filter(([, { engines }]) => !accepts(engines?.node ?? '*'))
    .map(([path, { engines }]) => `${path} requires ${engines?.node}`);

const acceptsAll = (range: string): boolean => semver.subset(supported, range);

it('every dependency of the package accepts every supported Node.js', () => {
  const installed = packages.filter(([, { dev }]) => dev !== true);
  expect(installed.length).toBeGreaterThan(10);
  expect(refusing(installed, acceptsAll)).toEqual([]);
});

it('so does every native binding of a tool, which npm would otherwise skip silently', () => {
  const bindings = packages.filter(([, { cpu }]) => cpu?.includes('x64') || cpu?.includes('arm64'));
  expect(bindings.map(([path]) => path)).toContain('node_modules/@rolldown/binding-linux-x64-gnu');
  expect(refusing(bindings, acceptsAll)).toEqual([]);
});

it('every tool of a clone accepts the latest release of the lowest major version, except one whose code never runs', () => {
  const latest = `${semver.minVersion(supported).major}.999.0`;
  expect(refusing(packages, (range) => semver.intersects(range, latest))).toEqual([
    'node_modules/lua-redis-wasm requires >=22',
  ]);
});

it.each(['README.md', 'docs/install.md', 'docs/CONTRIBUTING.md'])('%s names the supported versions', (page) => {
  const named = /needs? Node\.js .*?\.(?:\s|$)/.exec(read(page))?.[0].match(/\d+\.\d+/g);
  const lowest = supported.split('||').map((range) => semver.minVersion(range));
  expect(named?.sort()).toEqual(lowest.map(({ major, minor }) => `${major}.${minor}`));
});

it('the build names an unsupported Node.js as the cause, and keeps the previous build', () => {
  const clone = mkdtempSync(join(tmpdir(), 'quorate-engines-'));
  onTestFinished(() => rmSync(clone, { recursive: true }));
  mkdirSync(join(clone, 'dist/src'), { recursive: true });
  writeFileSync(join(clone, 'package.json'), JSON.stringify({ engines: { node: '>=999' } }));
  const { status, stderr } = spawnSync(process.execPath, [pathOf('deploy/build.mjs')], {
    cwd: clone,
    encoding: 'utf8',
  });
  expect([status, stderr]).toEqual([1, expect.stringContaining(`needs Node.js >=999, but this is ${process.version}`)]);
  expect(readdirSync(join(clone, 'dist'))).toEqual(['src']);
});
