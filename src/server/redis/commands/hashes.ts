/** Commands on hashes. A hash without fields does not exist. */

import { mapWithPages } from '../../../core/pages/page.ts';
import { Dictionary, type Named } from '../../../features/collections/types/dictionary.ts';
import type { Entry, Hash } from '../../../features/collections/types/value.ts';
import { expiredIn, hashOf, isExpiredIn, liveCountOf } from '../keys/hash-expiry.ts';
import { Failure, OK, Pairs, type Reply, Rows } from '../protocol/reply.ts';
import { asInt64, floatSum, integerIn } from './arguments.ts';
import { rangeReply, sample, scanReply } from './collections.ts';
import {
  ANY_NUMBER,
  asType,
  type Call,
  type KeyCommand,
  type KeyCommands,
  longRead,
  namingMembers,
  type Outcome,
  put,
  read,
  withCollection,
  write,
} from './command.ts';
import { WrongArity } from './command-error.ts';

const NO_FIELDS: Hash = { type: 'hash', fields: Dictionary.EMPTY };

const hashIn = (entry: Entry | undefined): Hash => asType(entry, 'hash') ?? NO_FIELDS;

export const fieldsOf = (entry: Entry | undefined): Dictionary => hashIn(entry).fields;

export const expiriesOf = (entry: Entry | undefined): Hash['expiries'] => asType(entry, 'hash')?.expiries;

/** Returns the expiry times without those of fields that are overwritten or removed. */
export const expiriesWithout = (entry: Entry | undefined, fields: readonly string[]): Hash['expiries'] =>
  expiriesOf(entry)?.without(fields);

export const withFields = (
  before: Entry | undefined,
  fields: Dictionary,
  expiries: Hash['expiries'],
): Entry | undefined => withCollection(before, hashOf(fields, expiries));

/** Parses `FIELD VALUE...`. */
export const pairsIn = (args: readonly string[]): readonly Named<string>[] =>
  Array.from({ length: args.length / 2 }, (_, at) => [args[2 * at] ?? '', args[2 * at + 1] ?? '']);

function readAll(show: (fields: readonly Named<string>[]) => Reply): KeyCommand {
  return longRead(0, 0, (before, { nowMs }) => {
    const hash = hashIn(before);
    const isLive = ([field]: Named<string>): boolean => !isExpiredIn(hash, field, nowMs);
    return rangeReply(hash.fields, hash.fields.size, (from, to) => show(hash.fields.slice(from, to).filter(isLive)));
  });
}

export const HASH_COMMANDS: KeyCommands = {
  HGET: read(1, 1, (before, { args: [field = ''] }) => fieldsOf(before).get(field) ?? null),
  HMGET: read(1, ANY_NUMBER, (before, { args }) => {
    const fields = fieldsOf(before);
    return mapWithPages(args, (field) => fields.get(field) ?? null);
  }),
  HGETALL: readAll((fields) => new Pairs(fields.flat())),
  HKEYS: readAll((fields) => fields.map(([field]) => field)),
  HVALS: readAll((fields) => fields.map(([, value]) => value)),
  HLEN: read(0, 0, (before, { nowMs }) => liveCountOf(hashIn(before), nowMs)),
  HEXISTS: read(1, 1, (before, { args: [field = ''] }) => (fieldsOf(before).has(field) ? 1 : 0)),
  HSTRLEN: read(1, 1, (before, { args: [field = ''] }) => fieldsOf(before).get(field)?.length ?? 0),
  HSCAN: read(1, ANY_NUMBER, (before, call) =>
    scanReply(fieldsOf(before), call, (field, value, isBare) => {
      if (isExpiredIn(hashIn(before), field, call.nowMs)) return [];
      return isBare ? [field] : [field, value];
    }),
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
  HDEL: put(
    1,
    ANY_NUMBER,
    namingMembers((before, call) => {
      const fields = fieldsOf(before).without(call.args);
      const removed = fieldsOf(before).size - fields.size;
      return [removed, removed === 0 ? before : withFields(before, fields, expiriesWithout(before, call.args))];
    }),
  ),
  HINCRBY: write(2, 2, (before, call) => {
    const [field = '', by] = call.args;
    const current = integerIn(fieldsOf(before).get(field) ?? '0', 'ERR hash value is not an integer');
    const sum = asInt64(current + integerIn(by), 'ERR increment or decrement would overflow');
    return [sum, withFields(before, fieldsOf(before).with([[field, String(sum)]]), expiriesOf(before))];
  }),
  HINCRBYFLOAT: write(2, 2, (before, call) => {
    const [field = '', by] = call.args;
    const sum = floatSum(fieldsOf(before).get(field) ?? '0', by, 'ERR hash value is not a float');
    return [sum, withFields(before, fieldsOf(before).with([[field, sum]]), expiriesOf(before))];
  }),
};

/** Replies with the number of new fields. */
function set(before: Entry | undefined, call: Call, command: string): Outcome {
  const { args } = call;
  if (args.length % 2 !== 0) throw new WrongArity(command);
  const current = fieldsOf(before);
  const pairs = pairsIn(args);
  const fields = current.with(pairs);
  const expiries = expiriesOf(before)?.without(pairs.map(([field]) => field));
  return [fields.size - current.size, withFields(before, fields, expiries)];
}

function randomFields(before: Entry | undefined, { args: [count, option], seed, nowMs }: Call): Reply {
  if (option !== undefined && option.toUpperCase() !== 'WITHVALUES') return new Failure('ERR syntax error');
  const hash = hashIn(before);
  const found = sample(hash.fields.without(expiredIn(hash, nowMs, hash.fields.size)), count, seed);
  if (count === undefined) return found[0]?.[0] ?? null;
  return option === undefined ? found.map(([field]) => field) : new Rows(found);
}
