import { plainValue } from '../../../features/collections/types/json-form.ts';
import { isLarge } from '../../../features/collections/types/stored-value.ts';
import { contentBytesOfValue, type Entry, type Value } from '../../../features/collections/types/value.ts';
import { Status } from '../protocol/reply.ts';
import {
  type Apply,
  asType,
  type Call,
  type KeyCommands,
  keyRemoved,
  type Outcome,
  put,
  read,
  write,
} from './command.ts';
import { CommandError, SYNTAX } from './command-error.ts';

const remove: Apply = (before) => keyRemoved(isThere(before));
const isThere = (before: Entry | undefined): number => (before === undefined ? 0 : 1);

export const KEY_COMMANDS: KeyCommands = {
  DEL: put(0, 0, remove),
  UNLINK: put(0, 0, remove),
  DELEX: write(0, 2, removeIf),
  EXISTS: read(0, 0, isThere),
  TOUCH: read(0, 0, isThere),
  TYPE: read(0, 0, (before) => new Status(before?.value.type ?? 'none')),
  'OBJECT ENCODING': read(0, 0, (before) => {
    if (before === undefined) return null;
    const { type } = before.value;
    return type === 'string' ? 'raw' : type === 'list' ? 'quicklist' : 'listpack';
  }),
  'MEMORY USAGE': read(0, 2, (before) => (before === undefined ? null : storedBytesOf(before.value))),
};

const storedBytesOf = (value: Value): number =>
  value.type !== 'string' && isLarge(value, false) ? contentBytesOfValue(value) : plainValue(value).value.length;

function removeIf(before: Entry | undefined, { args }: Call): Outcome {
  const [option, text] = args;
  if (option === undefined) return keyRemoved(isThere(before));
  const isSame = asType(before, 'string')?.text === text;
  const word = option.toUpperCase();
  if ((word !== 'IFEQ' && word !== 'IFNE') || text === undefined) throw new CommandError(SYNTAX);
  const isRemoved = before !== undefined && isSame === (word === 'IFEQ');
  return isRemoved ? [1, undefined] : [0, before];
}
