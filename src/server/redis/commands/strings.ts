import { type Entry, NEVER } from '../../../features/collections/types/value.ts';
import { OK } from '../protocol/reply.ts';
import { asInt64, floatSum, integerIn, numberIn, Options, stringRangeOf } from './arguments.ts';
import {
  ANY_NUMBER,
  type Apply,
  asType,
  type Call,
  changed,
  type KeyCommands,
  keyRemoved,
  type Outcome,
  put,
  read,
  write,
} from './command.ts';
import { CommandError, SYNTAX } from './command-error.ts';
import { isTimeUnit, type TimeUnit, timeIn } from './expiry.ts';

export const textOf = (entry: Entry | undefined): string | undefined => asType(entry, 'string')?.text;
/** Creates an entry. Without `expiresMs`, it expires as its bucket says. */
const entryOf = (text: string, expiresMs?: number): Entry => ({ value: { type: 'string', text }, expiresMs });
export const withText = (before: Entry | undefined, text: string): Entry => changed(before, { type: 'string', text });

export const STRING_COMMANDS: KeyCommands = {
  GET: read(0, 0, (before) => textOf(before) ?? null),
  STRLEN: read(0, 0, (before) => textOf(before)?.length ?? 0),
  GETRANGE: read(2, 2, getRange),
  SUBSTR: read(2, 2, getRange),
  SET: put(1, ANY_NUMBER, set),
  SETNX: write(1, 1, (before, { args: [text = ''] }) => (before === undefined ? [1, entryOf(text)] : [0, before])),
  SETEX: put(2, 2, setFor('EX', 'setex')),
  PSETEX: put(2, 2, setFor('PX', 'psetex')),
  GETSET: write(1, 1, (before, { args: [text = ''] }) => [textOf(before) ?? null, entryOf(text)]),
  GETDEL: write(0, 0, (before) => keyRemoved(textOf(before) ?? null)),
  GETEX: write(0, 2, getAndExpire),
  APPEND: write(1, 1, (before, { args: [text = ''] }) => {
    const longer = (textOf(before) ?? '') + text;
    return [longer.length, withText(before, longer)];
  }),
  SETRANGE: put(2, 2, setRange),
  INCR: write(0, 0, (before) => add(before, 1n)),
  DECR: write(0, 0, (before) => add(before, -1n)),
  INCRBY: write(1, 1, (before, { args: [by] }) => add(before, integerIn(by))),
  DECRBY: write(1, 1, (before, { args: [by] }) => add(before, -integerIn(by))),
  INCRBYFLOAT: write(1, 1, (before, { args: [by] }) => {
    const sum = floatSum(textOf(before) ?? '0', by);
    return [sum, withText(before, sum)];
  }),
};

function add(before: Entry | undefined, by: bigint): Outcome {
  const sum = asInt64(integerIn(textOf(before) ?? '0') + by, 'ERR increment or decrement would overflow');
  return [sum, withText(before, String(sum))];
}

function set(before: Entry | undefined, { args, nowMs }: Call): Outcome {
  const [text = ''] = args;
  const options = new Options(args.slice(1));
  let expiresMs: number | undefined;
  let [isKept, isGet, isTimed] = [false, false, false];
  let condition: ((entry: Entry | undefined) => boolean) | undefined;
  for (let option = options.next(); option !== undefined; option = options.next()) {
    if (option === 'GET') isGet = true;
    else if (option === 'KEEPTTL' && !isTimed) isKept = true;
    else if (isTimeUnit(option) && !isTimed && !isKept) {
      expiresMs = timeIn(option, options.value(), nowMs, 'set');
      isTimed = true;
    } else if (condition === undefined && option in CONDITIONS) {
      condition = CONDITIONS[option]?.(options);
    } else throw new CommandError(SYNTAX);
  }
  const current = isGet ? (textOf(before) ?? null) : OK;
  if (condition?.(before) === false) return [isGet ? current : null, before];
  // An absolute time may lie in the past.
  if (expiresMs !== undefined && expiresMs <= nowMs) return keyRemoved(current);
  return [current, entryOf(text, isKept ? before?.expiresMs : expiresMs)];
}

const CONDITIONS: Readonly<Record<string, (options: Options) => (entry: Entry | undefined) => boolean>> = {
  NX: () => (entry) => entry === undefined,
  XX: () => (entry) => entry !== undefined,
  IFEQ: (options) => {
    const text = options.value();
    return (entry) => textOf(entry) === text;
  },
  IFNE: (options) => {
    const text = options.value();
    return (entry) => textOf(entry) !== text;
  },
};

function setFor(unit: TimeUnit, command: string): Apply {
  return (_, { args: [time = '', text = ''], nowMs }) => [OK, entryOf(text, timeIn(unit, time, nowMs, command))];
}

function getAndExpire(before: Entry | undefined, { args: [option, time], nowMs }: Call): Outcome {
  const text = textOf(before) ?? null;
  const unit = option?.toUpperCase();
  const isTimed = unit !== undefined && isTimeUnit(unit) && time !== undefined;
  const isKept = unit === 'PERSIST' && time === undefined;
  if (unit !== undefined && !isTimed && !isKept) throw new CommandError(SYNTAX);
  if (before === undefined || unit === undefined) return [text, before];
  const expiresMs = isTimed ? timeIn(unit, time, nowMs, 'getex') : NEVER;
  if (isKept && before.expiresMs === NEVER) return [text, before];
  return [text, expiresMs <= nowMs ? undefined : { ...before, expiresMs }];
}

function getRange(before: Entry | undefined, { args: [start, stop] }: Call): string {
  const text = textOf(before) ?? '';
  return text.slice(...stringRangeOf(text.length, numberIn(start), numberIn(stop)));
}

function setRange(before: Entry | undefined, { args: [offset, part = ''], bytesMax }: Call): Outcome {
  const at = numberIn(offset);
  if (at < 0) throw new CommandError('ERR offset is out of range');
  const text = textOf(before) ?? '';
  if (part === '') return [text.length, before];
  if (at + part.length > bytesMax) throw tooLong();
  const next = text.slice(0, at).padEnd(at, '\0') + part + text.slice(at + part.length);
  return [next.length, withText(before, next)];
}

export const tooLong = (): CommandError =>
  new CommandError('ERR string exceeds maximum allowed size (proto-max-bulk-len)');
