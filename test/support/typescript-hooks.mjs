/** Module hooks with which Node.js loads this project's TypeScript. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { transform } from 'esbuild';

const tsconfigRaw = readFileSync(new URL('../../tsconfig.json', import.meta.url), 'utf8');

export async function load(url, context, next) {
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
