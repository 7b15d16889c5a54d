/** The flags that Redis 7.4 reports for each command, or a later release for those that it has added. Libraries route by them. */

const NAMES_BY_FLAGS: Readonly<Record<string, string>> = {
  'readonly fast': `
    BITFIELD_RO DBSIZE EXISTS EXPIRETIME GET GETBIT HEXISTS HEXPIRETIME HGET HLEN HMGET HPEXPIRETIME HPTTL HSTRLEN
    HTTL LLEN MGET PEXPIRETIME PTTL SCARD SISMEMBER SMISMEMBER STRLEN TOUCH TTL TYPE ZCARD ZCOUNT ZLEXCOUNT ZMSCORE
    ZRANK ZREVRANK ZSCORE`,
  readonly: `
    BITCOUNT BITPOS GETRANGE HGETALL HKEYS HRANDFIELD HSCAN HVALS KEYS LINDEX LPOS LRANGE MEMORY|USAGE
    OBJECT|ENCODING RANDOMKEY SCAN SDIFF SINTER SMEMBERS SRANDMEMBER SSCAN SUBSTR SUNION ZRANDMEMBER ZRANGE
    ZRANGEBYLEX ZRANGEBYSCORE ZREVRANGE ZREVRANGEBYLEX ZREVRANGEBYSCORE ZSCAN`,
  'readonly movablekeys': 'SINTERCARD SORT_RO ZDIFF ZINTER ZINTERCARD ZUNION',
  'write denyoom': `
    BITFIELD BITOP COPY LINSERT LMOVE LSET MSET MSETNX PSETEX RPOPLPUSH SDIFFSTORE SET SETBIT SETEX SETRANGE
    SINTERSTORE SUNIONSTORE ZRANGESTORE`,
  'write denyoom fast': `
    APPEND DECR DECRBY GETSET HEXPIRE HEXPIREAT HINCRBY HINCRBYFLOAT HMSET HPEXPIRE HPEXPIREAT HSET HSETEX HSETNX
    INCR INCRBY INCRBYFLOAT LPUSH LPUSHX RPUSH RPUSHX SADD SETNX ZADD ZINCRBY`,
  'write fast': `
    DELEX EXPIRE EXPIREAT GETDEL GETEX HDEL HGETDEL HGETEX HPERSIST LPOP PERSIST PEXPIRE PEXPIREAT RENAMENX RPOP
    SMOVE SPOP SREM UNLINK ZPOPMAX ZPOPMIN ZREM`,
  write: 'DEL FLUSHALL FLUSHDB LREM LTRIM RENAME ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE',
  'write blocking fast': 'BZPOPMAX BZPOPMIN',
  'write movablekeys': 'LMPOP ZMPOP',
  'write blocking': 'BLPOP BRPOP',
  'write denyoom movablekeys': 'SORT ZDIFFSTORE ZINTERSTORE ZUNIONSTORE',
  'write denyoom blocking': 'BLMOVE BRPOPLPUSH',
  'write blocking movablekeys': 'BLMPOP BZMPOP',
  'noscript loading stale fast allow_busy': 'DISCARD MULTI UNWATCH WATCH',
  'noscript stale skip_monitor no_mandatory_keys movablekeys': 'EVAL EVALSHA',
  'readonly noscript stale skip_monitor no_mandatory_keys movablekeys': 'EVALSHA_RO EVAL_RO',
  fast: 'ASKING PING',
  'loading stale fast': 'ECHO READONLY READWRITE SELECT TIME',
  'noscript loading stale fast no_auth allow_busy': 'AUTH HELLO QUIT RESET',
  'loading stale': 'COMMAND INFO',
  'noscript loading stale fast': 'ROLE',
  'pubsub noscript loading stale': 'PSUBSCRIBE PUNSUBSCRIBE SSUBSCRIBE SUBSCRIBE SUNSUBSCRIBE UNSUBSCRIBE',
  'pubsub loading stale fast': 'PUBLISH SPUBLISH',
  'noscript loading stale skip_slowlog': 'EXEC',
  blocking: 'WAIT',
  admin: 'SENTINEL',
  '': 'CLIENT CLUSTER CONFIG MEMORY OBJECT PUBSUB SCRIPT',
};

export const wordsOf = (text: string): readonly string[] => text.match(/\S+/g) ?? [];

/** Inverts a table that lists the names of commands under what they have in common. */
export const byName = (table: Readonly<Record<string, string>>): ReadonlyMap<string, string> =>
  new Map(Object.entries(table).flatMap(([common, names]) => wordsOf(names).map((name) => [name, common])));

/** By upper-case name. That of a subcommand is like `OBJECT|ENCODING`. */
export const COMMAND_FLAGS: ReadonlyMap<string, readonly string[]> = new Map(
  Array.from(byName(NAMES_BY_FLAGS), ([name, flags]) => [name, wordsOf(flags)]),
);
