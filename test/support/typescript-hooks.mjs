/** Module hooks with which Node.js loads this project's TypeScript. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { transform } from 'esbuild';

const tsconfigRaw = readFileSync(new URL('../../tsconfig.json', import.meta.url), 'utf8');
/** A file that a mutation has broken: see `test/simulator/mutations/mutant-test.ts`. */
const mutant = process.env.QUORATE_MUTANT ? JSON.parse(readFileSync(process.env.QUORATE_MUTANT, 'utf8')) : undefined;

export async function load(url, context, next) {
  if (url === mutant?.url) return { format: 'module', source: mutant.source, shortCircuit: true };
  if (!url.startsWith('file:') || !fileURLToPath(url).endsWith('.ts')) return next(url, context);
  const options = {
    loader: 'ts',
    target: 'node20',
    tsconfigRaw,
    sourcefile: url,
    sourcemap: 'inline',
    sourcesContent: false,
  };
  const { code } = await transform(readFileSync(new URL(url), 'utf8'), options);
  return { format: 'module', source: code, shortCircuit: true };
}
