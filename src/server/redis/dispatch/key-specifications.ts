/** Redis' key specifications: where the keys of a command are, and what it does to them. Libraries route by them. */

import { Members, Pairs, type Reply, Status } from '../protocol/reply.ts';
import { byName, wordsOf } from './command-flags.ts';
import type { KeyPositions } from './key-rows.ts';

/** Where a group of keys is. The first argument is 1, and the last is -1. */
type Place =
  | { readonly kind: 'range'; readonly first: number; readonly last: number; readonly step: number }
  /** The argument at `countAt` says how many keys follow it. */
  | { readonly kind: 'counted'; readonly countAt: number }
  /** An option names the key. */
  | { readonly kind: 'unknown' };

/**
 * What commands do to their keys, in Redis' words. If the first key has another role than the others, as a destination
 * has, a comma separates the roles.
 */
const ROLES = byName({
  RO: 'EXISTS HEXISTS HLEN HSTRLEN LLEN MEMORY|USAGE OBJECT|ENCODING SCARD SISMEMBER STRLEN TOUCH TYPE WATCH ZCARD',
  'RO access': `
    BITCOUNT BITFIELD_RO BITPOS EVALSHA_RO EVAL_RO EXPIRETIME GET GETBIT GETRANGE HEXPIRETIME HGET HGETALL HKEYS HMGET
    HPEXPIRETIME HPTTL HRANDFIELD HSCAN HTTL HVALS LINDEX LPOS LRANGE MGET PEXPIRETIME PTTL SDIFF SINTER SINTERCARD
    SMEMBERS SMISMEMBER SRANDMEMBER SSCAN SUBSTR SUNION TTL ZCOUNT ZDIFF ZINTER ZINTERCARD ZLEXCOUNT ZMSCORE
    ZRANDMEMBER ZRANGE ZRANGEBYLEX ZRANGEBYSCORE ZRANK ZREVRANGE ZREVRANGEBYLEX ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE
    ZUNION`,
  'RW insert': 'APPEND HSETNX LINSERT LPUSH LPUSHX RPUSH RPUSHX SADD',
  'RW update': `
    EXPIRE EXPIREAT HEXPIRE HEXPIREAT HMSET HPERSIST HPEXPIRE HPEXPIREAT HSET HSETEX LSET PERSIST PEXPIRE PEXPIREAT
    SETRANGE ZADD`,
  'RW delete': 'HDEL LREM LTRIM SREM ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE',
  'RW delete variable_flags': 'DELEX',
  'RW access update':
    'DECR DECRBY EVAL EVALSHA GETEX GETSET HGETEX HINCRBY HINCRBYFLOAT INCR INCRBY INCRBYFLOAT SETBIT ZINCRBY',
  'RW access update variable_flags': 'BITFIELD SET',
  'RW access delete':
    'BLMPOP BLPOP BRPOP BZMPOP BZPOPMAX BZPOPMIN GETDEL HGETDEL LMPOP LPOP RPOP SPOP ZMPOP ZPOPMAX ZPOPMIN',
  'OW insert': 'MSETNX SETNX',
  'OW update': 'MSET PSETEX SETEX',
  'RM delete': 'DEL UNLINK',
  not_key: 'SPUBLISH SSUBSCRIBE SUNSUBSCRIBE',
  'OW update, RO access': 'BITOP SDIFFSTORE SINTERSTORE SUNIONSTORE ZDIFFSTORE ZINTERSTORE ZRANGESTORE ZUNIONSTORE',
  'RO access, OW update': 'COPY',
  'RW access delete, RW insert': 'BLMOVE BRPOPLPUSH LMOVE RPOPLPUSH SMOVE',
  'RW access delete, OW update': 'RENAME',
  'RW access delete, OW insert': 'RENAMENX',
  // The key, those of `BY` and `GET`, and that of `STORE`.
  'RO access, RO access, OW update': 'SORT',
  'RO access, RO access': 'SORT_RO',
});

/** `name` is like `GET` or `OBJECT|ENCODING`. Empty for a command without keys. */
export function keySpecifications(name: string, positions: KeyPositions): readonly Reply[] {
  const roles = ROLES.get(name)?.split(',') ?? [];
  const places = placesOf(positions, roles.length > 1);
  return roles.map((role, index) => {
    const flags = new Members(wordsOf(role).map((flag) => new Status(flag)));
    return new Pairs(['flags', flags, ...searchFor(places[index] ?? { kind: 'unknown' })]);
  });
}

function placesOf([first, last, step, countAt]: KeyPositions, isFirstApart: boolean): readonly Place[] {
  const range = (from: number, to: number): Place => ({ kind: 'range', first: from, last: to, step });
  if (countAt !== undefined) return [...(first === 0 ? [] : [range(first, last)]), { kind: 'counted', countAt }];
  return isFirstApart && last !== first ? [range(first, first), range(first + step, last)] : [range(first, last)];
}

/** A library finds the first argument of a place by `begin_search`, and its keys from there by `find_keys`. */
function searchFor(place: Place): readonly Reply[] {
  const steps = (begin: Reply, find: Reply): readonly Reply[] => ['begin_search', begin, 'find_keys', find];
  switch (place.kind) {
    case 'range': {
      const { first, last, step } = place;
      const lastkey = last < 0 ? last : last - first;
      return steps(method('index', { index: first }), method('range', { lastkey, keystep: step, limit: 0 }));
    }
    case 'counted':
      return steps(
        method('index', { index: place.countAt }),
        method('keynum', { keynumidx: 0, firstkey: 1, keystep: 1 }),
      );
    case 'unknown':
      return steps(method('unknown', {}), method('unknown', {}));
  }
}

const method = (type: string, spec: Readonly<Record<string, number>>): Reply =>
  new Pairs(['type', type, 'spec', new Pairs(Object.entries(spec).flat())]);
