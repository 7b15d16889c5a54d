import { readFileSync } from 'node:fs';
import { type QuorateClient, UNCHANGED } from '../../../src/quorate.ts';

/** The block of docs/modelling.md that begins with `// NAME.mjs`. */
export function recipeCode(name: string): string {
  const page = readFileSync(new URL('../../../docs/modelling.md', import.meta.url), 'utf8');
  const code = page.split(`// ${name}.mjs\n`)[1]?.split('```')[0];
  if (code === undefined) throw new Error(`docs/modelling.md has no ${name}.mjs`);
  return code;
}

/** The functions that a recipe exports, with `client` as their first argument. */
export function modellingRecipe(name: string, client: QuorateClient) {
  const code = recipeCode(name);
  const names = Array.from(
    code.matchAll(/^export async function (\w+)/gm),
    ([, one]) => `${one}: ${one}.bind(null, client)`,
  );
  const build = new Function(
    'client',
    'UNCHANGED',
    `${code.replace(/^import .*|^export /gm, '')}; return { ${names} }`,
  );
  return build(client, UNCHANGED);
}
