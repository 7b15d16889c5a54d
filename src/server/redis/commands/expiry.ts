import { type Entry, NEVER } from '../../../features/collections/types/value.ts';
import type { Reply } from '../protocol/reply.ts';
import { asInt64, integerIn } from './arguments.ts';
import { type Apply, type Call, type KeyCommands, keyRemoved, put, read } from './command.ts';
import { CommandError } from './command-error.ts';

export type TimeUnit = 'EX' | 'PX' | 'EXAT' | 'PXAT';

export const isTimeUnit = (option: string): option is TimeUnit => ['EX', 'PX', 'EXAT', 'PXAT'].includes(option);

/** Parses a positive expiry into ms since 1970. Errors: `ERR invalid expire time`. */
export function timeIn(unit: TimeUnit, text: string, nowMs: number, command: string): number {
  if (integerIn(text) <= 0n) throw new CommandError(invalidTime(command));
  return expiryOf(unit, text, nowMs, command);
}

export const invalidTime = (command: string): string => `ERR invalid expire time in '${command}' command`;

/** The latest time that a JavaScript date can represent. Later ones, which Redis allows, are reduced to it. */
const FARTHEST_MS = 8_640_000_000_000_000n;

export function expiryOf(unit: TimeUnit, text: string | undefined, nowMs: number, command: string): number {
  const time = integerIn(text);
  const ms = asInt64(unit === 'EX' || unit === 'EXAT' ? time * 1000n : time, invalidTime(command));
  const end = asInt64(unit === 'EX' || unit === 'PX' ? BigInt(Math.floor(nowMs)) + ms : ms, invalidTime(command));
  if (end > FARTHEST_MS) return Number(FARTHEST_MS);
  return end < 0n ? 0 : Number(end);
}

export const EXPIRY_COMMANDS: KeyCommands = {
  EXPIRE: put(1, 3, expire('EX', 'expire')),
  PEXPIRE: put(1, 3, expire('PX', 'pexpire')),
  EXPIREAT: put(1, 3, expire('EXAT', 'expireat')),
  PEXPIREAT: put(1, 3, expire('PXAT', 'pexpireat')),
  PERSIST: put(0, 0, (before) => {
    if (before === undefined || before.expiresMs === NEVER) return [0, before];
    return [1, { ...before, expiresMs: NEVER }];
  }),
  TTL: read(0, 0, ttlReply(1000, 'relative')),
  PTTL: read(0, 0, ttlReply(1, 'relative')),
  EXPIRETIME: read(0, 0, ttlReply(1000, 'absolute')),
  PEXPIRETIME: read(0, 0, ttlReply(1, 'absolute')),
};

function expire(unit: TimeUnit, command: string): Apply {
  return (before, { args: [time, ...options], nowMs }) => {
    const isAllowed = conditionOf(options);
    const expiresMs = expiryOf(unit, time, nowMs, command);
    if (expiresMs <= nowMs && options.length === 0) return keyRemoved(before === undefined ? 0 : 1);
    if (before === undefined || !isAllowed(before.expiresMs ?? NEVER, expiresMs)) return [0, before];
    return [1, expiresMs <= nowMs ? undefined : { ...before, expiresMs }];
  };
}

/** `NX` requires that there is no expiry yet, `XX` that there is one, `GT` and `LT` a later or earlier one. */
export function conditionOf(options: readonly string[]): (current: number, next: number) => boolean {
  const all = new Set(options.map((option) => option.toUpperCase()));
  for (const option of all)
    if (!['NX', 'XX', 'GT', 'LT'].includes(option)) throw new CommandError(`ERR Unsupported option ${option}`);
  if (all.has('NX') && all.size > 1)
    throw new CommandError('ERR NX and XX, GT or LT options at the same time are not compatible');
  if (all.has('GT') && all.has('LT'))
    throw new CommandError('ERR GT and LT options at the same time are not compatible');
  return (current, next) =>
    !(
      (all.has('NX') && current !== NEVER) ||
      (all.has('XX') && current === NEVER) ||
      (all.has('GT') && next <= current) ||
      (all.has('LT') && next >= current)
    );
}

/** -2 if there is no key, and -1 if it does not expire. A visible key has time left, whatever the clock skew. */
function ttlReply(unitMs: number, time: 'relative' | 'absolute'): (before: Entry | undefined, call: Call) => Reply {
  return (before, { nowMs }) => {
    if (before === undefined) return -2;
    const { expiresMs = NEVER } = before;
    if (expiresMs === NEVER) return -1;
    return time === 'relative' ? Math.max(1, Math.round((expiresMs - nowMs) / unitMs)) : Math.round(expiresMs / unitMs);
  };
}
