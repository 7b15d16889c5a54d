/**
 * The commands that seeds draw. `A|B` is one of these words, which may be empty. `$key` and `$other` are two keys of a
 * group, `$member` is one of a few, and `$new` is unique. See `redis-plan.ts` for the other placeholders.
 */
import type { ValueType } from '../../../../src/features/collections/types/value.ts';

export interface Templates {
  /** Gives a key enough members to be paged, if they are padded. */
  readonly fill: string;
  /** Shows the whole value. */
  readonly read: string;
  /** These also run in transactions and scripts. */
  readonly writes: readonly string[];
  /** These block, choose at random, or use two keys. */
  readonly standalone: readonly string[];
}

export const TEMPLATES: Readonly<Record<ValueType, Templates>> = {
  string: {
    fill: 'SET $key $number',
    read: 'GET $key',
    writes: [
      'SET $key $number NX|XX|KEEPTTL| GET|',
      'SET $key $number PX $ms NX|',
      'SETNX|MSETNX|GETSET|APPEND $key $number',
      'SETEX $key $seconds $number',
      'PSETEX $key $ms $number',
      'GETEX $key PX $ms',
      'GETDEL|INCR|DECR $key',
      'INCRBY|DECRBY|INCRBYFLOAT $key $number',
      'DELEX $key IFEQ|IFNE $number',
      'SETRANGE $key 0|1 $number',
      'SETBIT $key 6|7 0|1',
      'BITFIELD $key INCRBY u2 6 1',
    ],
    standalone: ['MSET $key $number $other $number', 'BITOP OR $key $key $other'],
  },
  hash: {
    fill: 'HSET $key m0~ 0 m1~ 1 m2~ 2 m3~ 3 m4~ 4 $new 5',
    read: 'HGETALL $key',
    writes: [
      'HSET|HMSET $key $member $number $new $number',
      'HSETNX|HINCRBY|HINCRBYFLOAT $key $member $number',
      'HDEL $key $member $member',
      'HGETDEL|HPERSIST $key FIELDS 1 $member',
      'HEXPIRE $key $seconds FIELDS 2 $member $member',
      'HPEXPIRE $key $ms NX|XX| FIELDS 1 $member',
      'HEXPIREAT|HPEXPIREAT $key $date FIELDS 1 $member',
      'HGETEX $key PX $ms FIELDS 1 $member',
      'HSETEX $key FNX|FXX| PX $ms FIELDS 1 $member $number',
    ],
    standalone: [],
  },
  list: {
    fill: 'RPUSH $key m0~ m1~ m2~ $new $new $new',
    read: 'LRANGE $key 0 -1',
    writes: [
      'LPUSH|RPUSH|LPUSHX|RPUSHX $key $new $member|',
      'LPOP|RPOP $key 2|5|',
      'LMPOP 1 $key LEFT|RIGHT COUNT 1|3',
      'LMOVE $key $key LEFT|RIGHT LEFT|RIGHT',
      'RPOPLPUSH $key $key',
      'LSET $key 0|2|-1 $new',
      'LTRIM $key 0|1|3 -1|-2|3',
      'LREM $key 0|1|-1 $member',
      'LINSERT $key BEFORE|AFTER $member $new',
    ],
    standalone: [
      'BLPOP|BRPOP $key $other| $timeout',
      'BLMPOP $timeout 2 $key $other LEFT|RIGHT',
      'BLMOVE $key $key LEFT RIGHT $timeout',
      'BRPOPLPUSH $key $key $timeout',
      'SORT $other ALPHA STORE $key',
    ],
  },
  set: {
    fill: 'SADD $key m0~ m1~ m2~ $new $new $new',
    read: 'SMEMBERS $key',
    writes: ['SADD $key $member|$new $new|', 'SREM $key $member $member|'],
    standalone: [
      'SPOP $key',
      'SMOVE $key $other $member',
      'SUNIONSTORE|SINTERSTORE|SDIFFSTORE $key $key $other',
      'SUNIONSTORE $key $other',
    ],
  },
  zset: {
    fill: 'ZADD $key 0 m0~ 10 m1~ 20 m2~ 30 $new 40 $new 50 $new',
    read: 'ZRANGE $key 0 -1 WITHSCORES',
    writes: [
      'ZADD $key NX|XX|GT| $number $member $number $new',
      'ZINCRBY $key $number $member',
      'ZREM $key $member $member',
      'ZPOPMIN|ZPOPMAX $key 2|5|',
      'ZMPOP 1 $key MIN|MAX COUNT 1|3',
      'ZREMRANGEBYRANK $key 0|1 1|-2',
      'ZREMRANGEBYSCORE $key 10 $number',
      'ZREMRANGEBYLEX $key - +',
    ],
    standalone: [
      'BZPOPMIN|BZPOPMAX $key $other| $timeout',
      'BZMPOP $timeout 2 $key $other MIN|MAX',
      'ZUNIONSTORE|ZINTERSTORE|ZDIFFSTORE $key 2 $key $other',
      'ZRANGESTORE $key $other 1 -1',
    ],
  },
};

export const OF_ANY_TYPE: Pick<Templates, 'writes' | 'standalone'> = {
  writes: [
    'DEL|UNLINK $key',
    'SET $key $number',
    'EXPIRE $key $seconds NX|XX|',
    'PEXPIRE $key $ms',
    'EXPIREAT|PEXPIREAT $key $date',
    'PERSIST $key',
  ],
  standalone: ['DEL|UNLINK $key $other', 'RENAME|RENAMENX $key $other', 'COPY $other $key REPLACE|'],
};

/** Some groups send little else than one of these, which go wrong only if several race, or one key fails. */
export const FOCUSES: readonly (readonly [ValueType, string])[] = [
  ['set', 'SMOVE $key $other m0~|m1~'],
  ['list', 'RENAME|RENAMENX $key $other'],
  ['list', 'BLPOP|BRPOP $key $timeout'],
  ['string', 'MSET $key $number $other $number'],
];

const READS = ['WATCH', ...Object.values(TEMPLATES).map(({ read }) => read.split(' ')[0])];

export const areReads = (commands: readonly (readonly string[])[]): boolean =>
  commands.length > 0 && commands.every(([name]) => READS.includes(name));

export const FLUSH = 'FLUSHDB|FLUSHALL';

/** Runs the command in its arguments twice. No other client's command may come between the two. */
export const SCRIPT = 'return {redis.pcall(unpack(ARGV)), redis.pcall(unpack(ARGV))}';
