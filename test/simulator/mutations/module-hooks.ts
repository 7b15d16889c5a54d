/**
 * Module hooks that break the product. A module imported as `FILE?mutant=NAME` sees the product with that mutation: the changed file and
 * every module that depends on it are loaded anew, and all others are shared with the unbroken product.
 */
import { readdirSync, readFileSync } from 'node:fs';
import type { LoadHook, ResolveHook } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { type Mutation, mutated } from './mutation.ts';
import { MUTATIONS } from './mutations.ts';

const DIST = new URL('../../../', import.meta.url);
const PRODUCT = new URL('src/', DIST).href;
const SIMULATOR = new URL('test/simulator/', DIST).href;
/** What judges is not what is judged: but for its machines, the simulator uses these parts of the unbroken product. */
const JUDGED_WITH = ['causality', 'versions', 'crdt', 'idempotency', 'contexts', 'races', 'reduction']
  .map((folder) => `${PRODUCT}core/${folder}/`)
  .concat(`${PRODUCT}platform/system/token-mac.js`);
const MACHINE = new URL('world/machine.js', SIMULATOR).href;
const PARAMETER = '?mutant=';

export const resolve: ResolveHook = async (specifier, context, nextResolve) => {
  const found = await nextResolve(specifier, context);
  const [importer = '', name] = context.parentURL?.split(PARAMETER) ?? [];
  if (name === undefined || !isSeenThrough(importer, found.url) || !changedBy(name).has(found.url)) return found;
  return { ...found, url: found.url + PARAMETER + name };
};

export const load: LoadHook = async (url, context, nextLoad) => {
  const loaded = await nextLoad(url, context);
  const [file, name] = url.split(PARAMETER);
  if (name === undefined || loaded.source === undefined) return loaded;
  const mutation = mutationOf(name);
  return file === fileOf(mutation) ? { ...loaded, source: mutated(textOf(loaded.source), mutation) } : loaded;
};

function textOf(source: string | ArrayBuffer | NodeJS.TypedArray): string {
  return typeof source === 'string' ? source : new TextDecoder().decode(source);
}

function isSeenThrough(importer: string, imported: string): boolean {
  const isJudge = importer.startsWith(SIMULATOR) && importer !== MACHINE;
  return !isJudge || !JUDGED_WITH.some((path) => imported.startsWith(path));
}

function mutationOf(name: string): Mutation {
  const found = MUTATIONS.find((one) => one.name === decodeURIComponent(name));
  if (found === undefined) throw new Error(`no mutation is called "${name}"`);
  return found;
}

const fileOf = ({ file }: Mutation): string => PRODUCT + file;

const changed = new Map<string, ReadonlySet<string>>();

/** The file that the mutation changes, and all that see it. */
function changedBy(name: string): ReadonlySet<string> {
  const known = changed.get(name) ?? dependentsOf(fileOf(mutationOf(name)));
  changed.set(name, known);
  return known;
}

function dependentsOf(file: string): ReadonlySet<string> {
  const found = new Set([file]);
  // A set is walked to its end, with what is added on the way.
  for (const each of found) for (const importer of importers.get(each) ?? []) found.add(importer);
  return found;
}

/** Each compiled module, with those that import it. */
const importers = new Map<string, string[]>();
for (const folder of ['src', 'test/support', 'test/simulator']) {
  const path = fileURLToPath(new URL(folder, DIST));
  for (const name of readdirSync(path, { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.js') || name.endsWith('.test.js')) continue;
    const importer = pathToFileURL(join(path, name)).href;
    for (const [, specifier = ''] of readFileSync(join(path, name), 'utf8').matchAll(
      /\b(?:from|import) '(\.[^']+)'/g,
    )) {
      const { href } = new URL(specifier, importer);
      if (!isSeenThrough(importer, href)) continue;
      importers.set(href, [...(importers.get(href) ?? []), importer]);
    }
  }
}
