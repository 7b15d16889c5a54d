/** npm warns about a dependency that does not accept the running Node.js, and refuses it with `--engine-strict`. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { expect, it } from 'vitest';

interface Locked {
  readonly dev?: boolean;
  readonly engines?: { readonly node?: string };
}

const semver: {
  minVersion(range: string): { readonly version: string; readonly major: number };
  intersects(first: string, second: string): boolean;
} = createRequire(import.meta.url)('semver');

const read = (name: string) => JSON.parse(readFileSync(new URL(`../${name}`, import.meta.url), 'utf8'));
const packages = Object.entries<Locked>(read('package-lock.json').packages);
const lowest = semver.minVersion(read('package.json').engines.node);

const refusing = (some: typeof packages, versions: string): readonly string[] =>
  some
    .filter(([, { engines }]) => !semver.intersects(engines?.node ?? '*', versions))
    .map(([path, { engines }]) => `${path} requires ${engines?.node}`);

it('every dependency of the package accepts the lowest supported Node.js', () => {
  const installed = packages.filter(([, { dev }]) => dev !== true);
  expect(installed.length).toBeGreaterThan(10);
  expect(refusing(installed, lowest.version)).toEqual([]);
});

it('every tool of a clone accepts the latest release of that major version, except one whose code never runs', () => {
  expect(refusing(packages, `${lowest.major}.999.0`)).toEqual(['node_modules/lua-redis-wasm requires >=22']);
});
