/** Module hooks with which Node.js loads this project's TypeScript. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { transform, version } from 'esbuild';

const tsconfigRaw = readFileSync(new URL('../../tsconfig.json', import.meta.url), 'utf8');
const OPTIONS = { loader: 'ts', target: 'node20', tsconfigRaw, sourcemap: 'inline', sourcesContent: false };
/** Shared by all workers and runs. Has one entry for each module: a line with the hash of its inputs, then its code. */
const CACHE = new URL('../../.cache/transpiled/', import.meta.url);
/** A file that a mutation has broken: see `test/simulator/mutations/mutant-test.ts`. */
const mutant = process.env.QUORATE_MUTANT ? JSON.parse(readFileSync(process.env.QUORATE_MUTANT, 'utf8')) : undefined;

mkdirSync(CACHE, { recursive: true });

export async function load(url, context, next) {
  if (url === mutant?.url) return { format: 'module', source: mutant.source, shortCircuit: true };
  if (!url.startsWith('file:') || !fileURLToPath(url).endsWith('.ts')) return next(url, context);
  return { format: 'module', source: await transpiled(fileURLToPath(url)), shortCircuit: true };
}

async function transpiled(path) {
  const source = readFileSync(path, 'utf8');
  const entry = fileURLToPath(new URL(hashOf(path), CACHE));
  const header = `${hashOf(version + JSON.stringify(OPTIONS) + source)}\n`;
  const cached = existsSync(entry) ? readFileSync(entry, 'utf8') : '';
  if (cached.startsWith(header)) return cached.slice(header.length);
  const { code } = await transform(source, { ...OPTIONS, sourcefile: path });
  // Another worker must not read half an entry.
  writeFileSync(`${entry}.${process.pid}`, header + code);
  renameSync(`${entry}.${process.pid}`, entry);
  return code;
}

const hashOf = (text) => createHash('sha256').update(text).digest('hex');
