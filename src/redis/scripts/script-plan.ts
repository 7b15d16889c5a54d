import { CROSS_SLOT } from '../commands/blocking-call.ts';
import { CommandError, numberIn, wrongArity } from '../commands/command.ts';
import type { KeyPlan } from '../keys/key-plan.ts';
import { EVAL, EVAL_RO } from './lua-command.ts';
import type { Scripts } from './scripts.ts';

/** By the script's text or its hash. Those with `_RO` are read-only. */
export const SCRIPT_NAMES: readonly string[] = ['EVAL', 'EVALSHA', 'EVAL_RO', 'EVALSHA_RO'];

/** The hashes of the scripts that a command names. Undefined for other commands. */
export function hashesIn(name: string, args: readonly string[]): readonly string[] | undefined {
  if (name === 'EVALSHA' || name === 'EVALSHA_RO') return args.slice(0, 1);
  return name === 'SCRIPT' && args[0]?.toUpperCase() === 'EXISTS' ? args.slice(1) : undefined;
}

/** `EVAL SCRIPT COUNT KEY... ARGUMENT...`. Errors: {@link CommandError}. */
export function scriptPlan(name: string, [script, count, ...rest]: readonly string[], scripts: Scripts): KeyPlan {
  if (script === undefined || count === undefined) throw wrongArity(name);
  const keys = numberIn(count);
  if (keys < 0) throw new CommandError("ERR Number of keys can't be negative");
  if (keys > rest.length) throw new CommandError("ERR Number of keys can't be greater than number of args");
  const isNamed = name.startsWith('EVALSHA');
  const text = isNamed ? scripts.textOf(script) : script;
  if (!isNamed) scripts.keepIfValid(text);
  const isReadOnly = name.endsWith('_RO');
  const [key, ...args] = rest;
  if (keys === 0 || key === undefined) return { steps: [], join: () => scripts.runWithoutKey(text, rest, isReadOnly) };
  if (keys > 1) throw new CommandError(`${CROSS_SLOT}a script with ${keys} keys`);
  const named = isReadOnly ? { name: 'EVAL_RO', command: EVAL_RO } : { name: 'EVAL', command: EVAL };
  return { steps: [{ key, ...named, args: [text, key, ...args] }] };
}
