import { CommandError, crossSlot, numberIn } from '../commands/command.ts';
import type { KeyPlan } from '../keys/key-plan.ts';
import { EVAL, EVAL_RO } from './lua-command.ts';
import type { Scripts } from './scripts.ts';

export interface ScriptForm {
  readonly isHash: boolean;
  readonly isReadOnly: boolean;
}

/** `EVAL SCRIPT COUNT KEY... ARGUMENT...`. Errors: {@link CommandError}. */
export function scriptPlan(args: readonly string[], { isHash, isReadOnly }: ScriptForm, scripts: Scripts): KeyPlan {
  const [script = '', count, ...rest] = args;
  const keys = numberIn(count);
  if (keys < 0) throw new CommandError("ERR Number of keys can't be negative");
  if (keys > rest.length) throw new CommandError("ERR Number of keys can't be greater than number of args");
  const text = isHash ? scripts.textOf(script) : script;
  if (!isHash) scripts.keepIfValid(text);
  const [key] = rest;
  if (keys === 0 || key === undefined) return { steps: [], join: () => scripts.runWithoutKey(text, rest, isReadOnly) };
  if (keys > 1) throw crossSlot(`a script with ${keys} keys`);
  const named = isReadOnly ? { name: 'EVAL_RO', command: EVAL_RO } : { name: 'EVAL', command: EVAL };
  return { steps: [{ key, ...named, args: [text, ...rest] }] };
}
