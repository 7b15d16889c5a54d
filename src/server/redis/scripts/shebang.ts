import { CommandError } from '../commands/command-error.ts';

/** Only `no-writes` has an effect here. */
const FLAGS: readonly string[] = ['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys'];
const OPTION = 'flags=';

export interface ScriptBody {
  /** The Lua code. Its lines keep their numbers. */
  readonly code: string;
  /** Undefined if the script has no shebang line. */
  readonly flags: readonly string[] | undefined;
}

/** Parses the first line of a script, if it is like `#!lua flags=no-writes`. Errors: `ERR` if that line is invalid. */
export function bodyOf(text: string): ScriptBody {
  if (!text.startsWith('#!')) return { code: text, flags: undefined };
  const end = text.indexOf('\n');
  if (end < 0) throw new CommandError('ERR Invalid script shebang');
  const [engine = '', ...options] = text.slice(0, end).trimEnd().split(/\s+/);
  if (engine !== '#!lua') throw rejection('Unexpected engine in script shebang', engine);
  const flags = options.flatMap((option) => {
    if (!option.startsWith(OPTION)) throw rejection('Unknown lua shebang option', option);
    return option === OPTION ? [] : option.slice(OPTION.length).split(',');
  });
  const unknown = flags.find((flag) => !FLAGS.includes(flag));
  if (unknown !== undefined) throw rejection('Unexpected flag in script shebang', unknown);
  return { code: text.slice(end), flags };
}

const rejection = (problem: string, word: string): CommandError =>
  new CommandError(`ERR ${problem}: ${word.slice(0, 64)}`);
