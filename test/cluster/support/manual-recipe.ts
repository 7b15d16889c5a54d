import { readFileSync } from 'node:fs';
import { QuorateClient } from '../../../src/quorate.ts';

const PAGES = ['modelling', 'transactions'];

/** The block of the manual that begins with `// NAME.mjs`. */
function recipeCode(name: string): string {
  const pages = PAGES.map((page) => readFileSync(new URL(`../../../docs/${page}.md`, import.meta.url), 'utf8'));
  const code = pages.join('').split(`// ${name}.mjs\n`)[1]?.split('```')[0];
  if (code === undefined) throw new Error(`the manual has no ${name}.mjs`);
  return code;
}

/** The functions that a recipe exports, with `client` as their first argument. */
export function manualRecipe(name: string, client: QuorateClient) {
  const code = recipeCode(name);
  const names = Array.from(
    code.matchAll(/^export async function (\w+)/gm),
    ([, one]) => `${one}: ${one}.bind(null, client)`,
  );
  return new Function('client', `${code.replace(/^export /gm, '')}; return { ${names} }`)(client);
}

/** The client of a program that ends after so many requests, before it sees the last response. */
export class CrashingClient extends QuorateClient {
  constructor(url: string, requests: number) {
    super([url]);
    const send = this.calls.send.bind(this.calls);
    let left = requests;
    this.calls.send = async (...call) => {
      const response = left > 0 ? await send(...call) : undefined;
      if (--left <= 0 || response === undefined) throw new Error('crash');
      return response;
    };
  }
}

/** The client of a program that pauses for `meanwhile` after so many requests. */
export class PausingClient extends QuorateClient {
  constructor(url: string, requests: number, meanwhile: () => Promise<unknown>) {
    super([url]);
    const send = this.calls.send.bind(this.calls);
    let left = requests;
    this.calls.send = async (...call) => {
      const response = await send(...call);
      if (--left === 0) await meanwhile();
      return response;
    };
  }
}
