import { SortedSet } from '../../../features/collections/types/sorted-set.ts';
import { type Entry, NEVER } from '../../../features/collections/types/value.ts';
import type { Reply } from '../protocol/reply.ts';
import { countFrom1 } from './arguments.ts';
import {
  ANY_NUMBER,
  type Apply,
  type Call,
  type KeyCommand,
  type KeyCommands,
  namingMembers,
  type Outcome,
  put,
  read,
  write,
} from './command.ts';
import { CommandError, SYNTAX } from './command-error.ts';
import { conditionOf, expiryOf, isTimeUnit, type TimeUnit, timeIn } from './expiry.ts';
import { expiriesOf, expiriesWithout, fieldsOf, pairsIn, withFields } from './hashes.ts';

export const FIELD_EXPIRY_COMMANDS: KeyCommands = {
  HEXPIRE: put(4, ANY_NUMBER, expire('EX', 'hexpire')),
  HPEXPIRE: put(4, ANY_NUMBER, expire('PX', 'hpexpire')),
  HEXPIREAT: put(4, ANY_NUMBER, expire('EXAT', 'hexpireat')),
  HPEXPIREAT: put(4, ANY_NUMBER, expire('PXAT', 'hpexpireat')),
  HPERSIST: put(3, ANY_NUMBER, (before, { args }) => {
    const replies = states(before, args, () => 1);
    const after = withFields(before, fieldsOf(before), expiriesWithout(before, namesIn(args)));
    return [replies, replies.includes(1) ? after : before];
  }),
  HTTL: ttlCommand(1000, 'relative'),
  HPTTL: ttlCommand(1, 'relative'),
  HEXPIRETIME: ttlCommand(1000, 'absolute'),
  HPEXPIRETIME: ttlCommand(1, 'absolute'),
  HGETDEL: write(
    3,
    ANY_NUMBER,
    namingMembers((before, call) => {
      const names = namesIn(call.args);
      const values = valuesOf(before, names);
      if (values.every((value) => value === null)) return [values, before];
      return [values, withFields(before, fieldsOf(before).without(names), expiriesWithout(before, names))];
    }),
  ),
  HGETEX: write(3, ANY_NUMBER, getAndExpire),
  HSETEX: write(4, ANY_NUMBER, setAndExpire),
};

/** Parses `FIELDS COUNT FIELD...`, with `each` arguments per field. */
function namesIn([word, count, ...names]: readonly string[], each = 1): readonly string[] {
  if (word?.toUpperCase() !== 'FIELDS')
    throw new CommandError('ERR Mandatory argument FIELDS is missing or not at the right position');
  const number = countFrom1(count, 'ERR Parameter `numFields` should be greater than 0');
  if (number * each !== names.length)
    throw new CommandError('ERR The `numfields` parameter must match the number of arguments');
  return names;
}

const valuesOf = (before: Entry | undefined, names: readonly string[]): readonly (string | null)[] =>
  names.map((name) => fieldsOf(before).get(name) ?? null);

/** Returns -2 for each missing field, and -1 for each field that does not expire. */
function states(before: Entry | undefined, args: readonly string[], show: (expiresMs: number) => number) {
  const [fields, expiries] = [fieldsOf(before), expiriesOf(before)];
  return namesIn(args).map((name) => {
    const expiresMs = expiries?.get(name);
    return !fields.has(name) ? -2 : expiresMs === undefined ? -1 : show(expiresMs);
  });
}

function ttlCommand(unitMs: number, time: 'relative' | 'absolute'): KeyCommand {
  const replyOf = (before: Entry | undefined, { args, nowMs }: Call): Reply =>
    states(before, args, (expiresMs) => Math.ceil((time === 'relative' ? expiresMs - nowMs : expiresMs) / unitMs));
  return read(3, ANY_NUMBER, replyOf);
}

/** Returns for each field -2 if it is missing, 0 if the condition fails, 1 if the expiry was set, 2 if it expired. */
function expire(unit: TimeUnit, command: string): Apply {
  return (before, call) => {
    const [time, ...rest] = call.args;
    const expiresMs = expiryOf(unit, time, call.nowMs, command);
    const isFirst = rest[0]?.toUpperCase() === 'FIELDS';
    const isAllowed = conditionOf(isFirst ? [] : rest.slice(0, 1));
    const names = namesIn(isFirst ? rest : rest.slice(1));
    const [fields, expiries] = [fieldsOf(before), expiriesOf(before)];
    const isExpired = expiresMs <= call.nowMs;
    const done = new Set<string>();
    const replies = names.map((name) => {
      if (!fields.has(name) || (isExpired && done.has(name))) return -2;
      if (!isAllowed(done.has(name) ? expiresMs : (expiries?.get(name) ?? NEVER), expiresMs)) return 0;
      done.add(name);
      return isExpired ? 2 : 1;
    });
    const after = done.size === 0 ? before : withExpiry(before, call, [...done], expiresMs);
    return [replies, after, undefined, isExpired && isFirst ? 'part' : undefined];
  };
}

function getAndExpire(before: Entry | undefined, call: Call): Outcome {
  const [first = '', time = ''] = call.args;
  const unit = first.toUpperCase();
  const skipped = isTimeUnit(unit) ? 2 : unit === 'PERSIST' ? 1 : 0;
  const expiresMs = isTimeUnit(unit) ? timeIn(unit, time, call.nowMs, 'hgetex') : NEVER;
  const names = namesIn(call.args.slice(skipped));
  const values = valuesOf(before, names);
  const found = names.filter((_, index) => values[index] !== null);
  if (skipped === 0 || found.length === 0) return [values, before];
  return [values, withExpiry(before, call, found, expiresMs)];
}

function withExpiry(before: Entry | undefined, call: Call, names: readonly string[], expiresMs: number) {
  const [fields, expiries = SortedSet.EMPTY] = [fieldsOf(before), expiriesOf(before)];
  if (expiresMs <= call.nowMs) return withFields(before, fields.without(names), expiries.without(names));
  return withFields(
    before,
    fields,
    expiries.with(names.map((name) => [name, expiresMs === NEVER ? undefined : expiresMs])),
  );
}

function setAndExpire(before: Entry | undefined, call: Call): Outcome {
  const rest = [...call.args];
  let [condition, unit, expiresMs]: [string, string, number] = ['', '', NEVER];
  for (let word = rest[0]?.toUpperCase(); word !== undefined && word !== 'FIELDS'; word = rest[0]?.toUpperCase()) {
    rest.shift();
    if (condition === '' && (word === 'FNX' || word === 'FXX')) condition = word;
    else if (unit === '' && (word === 'KEEPTTL' || isTimeUnit(word))) {
      unit = word;
      if (isTimeUnit(word)) expiresMs = timeIn(word, rest.shift() ?? '', call.nowMs, 'hsetex');
    } else throw new CommandError(SYNTAX);
  }
  const pairs = namesIn(rest, 2);
  const names = pairs.filter((_, at) => at % 2 === 0);
  const current = fieldsOf(before);
  if (condition !== '' && !names.every((name) => current.has(name) === (condition === 'FXX'))) return [0, before];
  const after = withFields(before, current.with(pairsIn(pairs)), expiriesOf(before));
  return [1, unit === 'KEEPTTL' ? after : withExpiry(after, call, names, expiresMs)];
}
