import type { Service } from '../../serving/service.ts';
import { numberIn } from '../commands/arguments.ts';
import { envOf } from '../commands/command.ts';
import { CommandError, crossSlot, orFailure } from '../commands/command-error.ts';
import type { KeyPlan } from '../keys/key-plan.ts';
import { EVAL, EVAL_RO, problemOf, runScript, sha1 } from './lua-command.ts';
import type { ScriptExchange } from './script-exchange.ts';

interface ScriptDeps {
  readonly service: Service;
  readonly scripts: ScriptExchange;
}

export interface ScriptForm {
  readonly isHash: boolean;
  readonly isReadOnly: boolean;
}

/** `EVAL SCRIPT COUNT KEY... ARGUMENT...`. Errors: {@link CommandError}. */
export function scriptPlan(args: readonly string[], { isHash, isReadOnly }: ScriptForm, deps: ScriptDeps): KeyPlan {
  const [script = '', count, ...rest] = args;
  const keys = numberIn(count);
  if (keys < 0) throw new CommandError("ERR Number of keys can't be negative");
  if (keys > rest.length) throw new CommandError("ERR Number of keys can't be greater than number of args");
  const text = isHash ? deps.scripts.get(script) : script;
  if (text === undefined) throw new CommandError('NOSCRIPT No matching script. Please use EVAL.');
  // A script that does not compile is not cached. Running it returns the error.
  if (!isHash) orFailure(() => compile(deps, text));
  const [key] = rest;
  if (keys === 0 || key === undefined) {
    // Without a key it changes nothing, so it runs on this node.
    const run = () => runScript({ text, key: undefined, args: rest, isReadOnly }, undefined, envOf(deps.service))[0];
    return { steps: [], join: () => orFailure(run) };
  }
  if (keys > 1) throw crossSlot(`a script with ${keys} keys`);
  const named = isReadOnly ? { name: 'EVAL_RO', command: EVAL_RO } : { name: 'EVAL', command: EVAL };
  return { steps: [{ key, ...named, args: [text, ...rest] }] };
}

/** Caches the script on this node, and returns its hash. Errors: `ERR` if it does not compile. */
export function compile({ service, scripts }: ScriptDeps, text: string): string {
  const sha = sha1(text);
  if (scripts.get(sha) !== undefined) return sha;
  const problem = problemOf(text, service.api.nowMs());
  if (problem !== undefined) throw new CommandError(problem);
  scripts.keep(text);
  return sha;
}
