/** Commands on hashes. A hash without fields does not exist. */
import { hashOf } from '../hash-expiry.ts';
import { Failure, OK, Pairs, type Reply, Rows } from '../reply.ts';
import type { Entry, Hash } from '../value.ts';
import { sample, scanReply } from './collections.ts';
import {
  ANY_NUMBER,
  type Apply,
  asType,
  type Call,
  CommandError,
  changed,
  draftOf,
  floatSum,
  inRange,
  integerIn,
  type KeyCommands,
  put,
  read,
  write,
} from './command.ts';

type Fields = Hash['fields'];
const NO_FIELDS: Fields = new Map();

export const fieldsOf = (entry: Entry | undefined): Fields => asType(entry, 'hash')?.fields ?? NO_FIELDS;

export const expiriesOf = (entry: Entry | undefined): Hash['expiries'] => asType(entry, 'hash')?.expiries;

/** Returns the expiry times without those of fields that are overwritten or removed. */
export function expiriesWithout(entry: Entry | undefined, fields: Iterable<string>): Hash['expiries'] {
  const expiries = expiriesOf(entry);
  if (expiries === undefined) return undefined;
  const rest = new Map(expiries);
  for (const field of fields) rest.delete(field);
  return rest;
}

export const withFields = (before: Entry | undefined, fields: Fields, expiries: Hash['expiries']): Entry | undefined =>
  fields.size === 0 ? undefined : changed(before, hashOf(fields, expiries));

export const HASH_COMMANDS: KeyCommands = {
  HGET: read(1, 1, (before, { args: [field = ''] }) => fieldsOf(before).get(field) ?? null),
  HMGET: read(1, ANY_NUMBER, (before, { args }) => {
    const fields = fieldsOf(before);
    return args.map((field) => fields.get(field) ?? null);
  }),
  HGETALL: read(0, 0, (before) => new Pairs([...fieldsOf(before)].flat())),
  HKEYS: read(0, 0, (before) => [...fieldsOf(before).keys()]),
  HVALS: read(0, 0, (before) => [...fieldsOf(before).values()]),
  HLEN: read(0, 0, (before) => fieldsOf(before).size),
  HEXISTS: read(1, 1, (before, { args: [field = ''] }) => (fieldsOf(before).has(field) ? 1 : 0)),
  HSTRLEN: read(1, 1, (before, { args: [field = ''] }) => fieldsOf(before).get(field)?.length ?? 0),
  HSCAN: read(1, ANY_NUMBER, (before, call) =>
    scanReply(fieldsOf(before), call, (field, value, isBare) => (isBare ? [field] : [field, value])),
  ),
  HRANDFIELD: read(0, 2, randomFields),
  HSET: put(2, ANY_NUMBER, (before, call) => set(before, call, 'hset')),
  HMSET: put(2, ANY_NUMBER, (before, call) => {
    const [, after] = set(before, call, 'hmset');
    return [OK, after];
  }),
  HSETNX: write(2, 2, (before, call) => {
    const [field = ''] = call.args;
    return fieldsOf(before).has(field) ? [0, before] : set(before, call, 'hsetnx');
  }),
  HDEL: put(1, ANY_NUMBER, (before, call) => {
    const fields = draftOf(fieldsOf(before), call);
    const removed = call.args.filter((field) => fields.delete(field)).length;
    return [removed, removed === 0 ? before : withFields(before, fields, expiriesWithout(before, call.args))];
  }),
  HINCRBY: write(2, 2, (before, call) => {
    const [field = '', by] = call.args;
    const current = integerIn(fieldsOf(before).get(field) ?? '0', 'ERR hash value is not an integer');
    const sum = inRange(current + integerIn(by), 'ERR increment or decrement would overflow');
    return [sum, withFields(before, draftOf(fieldsOf(before), call).set(field, String(sum)), expiriesOf(before))];
  }),
  HINCRBYFLOAT: write(2, 2, (before, call) => {
    const [field = '', by] = call.args;
    const sum = floatSum(fieldsOf(before).get(field) ?? '0', by, 'ERR hash value is not a float');
    return [sum, withFields(before, draftOf(fieldsOf(before), call).set(field, sum), expiriesOf(before))];
  }),
};

/** Replies with the number of new fields. */
function set(before: Entry | undefined, call: Call, command: string): ReturnType<Apply> {
  const { args } = call;
  if (args.length % 2 !== 0) throw new CommandError(`ERR wrong number of arguments for '${command}' command`);
  const current = fieldsOf(before);
  const { size } = current;
  const fields = draftOf(current, call);
  for (let at = 0; at < args.length; at += 2) fields.set(args[at] ?? '', args[at + 1] ?? '');
  const expiries = expiriesWithout(
    before,
    args.filter((_, at) => at % 2 === 0),
  );
  return [fields.size - size, withFields(before, fields, expiries)];
}

function randomFields(before: Entry | undefined, { args: [count, option], seed }: Call): Reply {
  if (option !== undefined && option.toUpperCase() !== 'WITHVALUES') return new Failure('ERR syntax error');
  const found = sample([...fieldsOf(before)], count, seed);
  if (count === undefined) return found[0]?.[0] ?? null;
  return option === undefined ? found.map(([field]) => field) : new Rows(found);
}
