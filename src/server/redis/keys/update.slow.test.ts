import { describe, expect, it } from 'vitest';
import type { CurrentValue, Update } from '../../../core/key-change.ts';
import type { Step } from '../commands/command.ts';
import { COMMANDS_ON_KEYS } from '../commands/single-key.ts';
import { encodeReply } from '../protocol/reply.ts';
import { readUpdate, updateOf } from './update.ts';
import { decodeReplies, repliesFromShortReply, shortReplyOf } from './update-replies.ts';

const NOW_MS = 1_700_000_000_000;
const VALUE_BYTES_MAX = 20;

function steps(...lines: readonly string[]): readonly Step[] {
  return lines.map((line) => {
    const [name = '', ...args] = line.split(' ');
    const command = COMMANDS_ON_KEYS.get(name);
    if (command === undefined) throw new Error(name);
    return { name, command, args };
  });
}

const update = (...lines: readonly string[]): Update =>
  updateOf(steps(...lines), { version: 2, seed: 0.5 }, VALUE_BYTES_MAX);

const current = (text: string, more: Partial<CurrentValue> = {}): CurrentValue => ({
  ...{ value: Buffer.from(text), contentType: '', meta: [], expiresMs: undefined },
  ...more,
});

const textsOf = (reply: Uint8Array): readonly string[] => decodeReplies(reply).map((reply) => encodeReply(reply, 2));

it('carries out all steps as one change, here as at another node', () => {
  const one = update('INCR', 'APPEND x', 'INCR', 'STRLEN', 'EXPIRE 5');
  for (const made of [one, readUpdate(one.input, VALUE_BYTES_MAX)]) {
    const { change, lifeMs, reply } = made.apply(current('9'), NOW_MS);
    expect(change).toMatchObject({ kind: 'put', value: Buffer.from('10x') });
    expect(lifeMs).toBe(NOW_MS + 5000);
    expect(textsOf(reply)).toEqual([
      ':10\r\n',
      ':3\r\n',
      '-ERR value is not an integer or out of range\r\n',
      ':3\r\n',
      ':1\r\n',
    ]);
  }
});

it('draws anew for each step', () => {
  const members = { value: Buffer.from('["a","b","c"]'), contentType: 'application/vnd.quorate.set+json', meta: [] };
  const { reply } = update(...Array.from({ length: 20 }, () => 'SRANDMEMBER')).apply(members, NOW_MS);
  expect(new Set(textsOf(reply)).size).toBe(3);
});

it('changes nothing where nothing changes', () => {
  expect(update('SET a NX', 'GET').apply(current('b'), NOW_MS).change).toBeUndefined();
  expect(update('DEL').apply(undefined, NOW_MS).change).toBeUndefined();
  expect(update('DEL').apply(current('b'), NOW_MS).change).toEqual({ kind: 'delete' });
});

it('knows when a value of the same update ends: by the life that the bucket gives', () => {
  const told = (ttlMs?: number) =>
    textsOf(update('SET a', 'TTL', 'PERSIST', 'TTL').apply(undefined, NOW_MS, ttlMs).reply);
  expect([told(), told(9000)]).toEqual([
    ['+OK\r\n', ':-1\r\n', ':0\r\n', ':-1\r\n'],
    ['+OK\r\n', ':9\r\n', ':1\r\n', ':-1\r\n'],
  ]);
});

it('keeps what an HTTP client has said of a value whose end alone changes', () => {
  const before = current('{}', { contentType: 'application/json', meta: [['by', 'ann']] });
  expect(update('EXPIRE 5').apply(before, NOW_MS).change).toEqual({
    ...{ kind: 'put', value: before.value, contentType: 'application/json', meta: [['by', 'ann']] },
  });
  expect(update('APPEND x').apply(before, NOW_MS).change).toMatchObject({ contentType: '', meta: [] });
});

it('refuses only the step that makes the value too large', () => {
  const { change, reply } = update('APPEND 123456789', 'APPEND 123456789', 'APPEND x').apply(current('abc'), NOW_MS);
  expect(change).toMatchObject({ value: Buffer.from('abc123456789x') });
  expect(textsOf(reply)).toEqual([':12\r\n', '-ERR the value would have more than 20 bytes\r\n', ':13\r\n']);
});

it('refuses all of many changes that make the value too large', () => {
  const lines = [...Array.from({ length: 30 }, () => 'APPEND x'), 'GET'];
  const { change, reply } = update(...lines).apply(current('a'), NOW_MS);
  expect(change).toBeUndefined();
  expect([...new Set(textsOf(reply))]).toEqual([
    '-ERR the value would have more than 20 bytes after all these commands: nothing was changed\r\n',
    '$1\r\na\r\n',
  ]);
});

it('carries out thousands of steps without a copy of all members for each', () => {
  const current = Array.from({ length: 20_000 }, (_, index) => `m${index}`);
  for (const [type, value, added] of [
    ['hash', Object.fromEntries(current.map((name) => [name, ''])), (index: number) => ['HSET', `n${index}`, '']],
    ['set', current, (index: number) => ['SADD', `n${index}`]],
    ['list', current, (index: number) => ['RPUSH', `n${index}`]],
    ['list', current, (index: number) => ['LPUSH', `n${index}`]],
    ['zset', Object.fromEntries(current.map((name) => [name, 1])), (index: number) => ['ZADD', '1', `n${index}`]],
  ] as const) {
    const lines = Array.from({ length: 10_000 }, (_, index) => added(index).join(' '));
    const many = updateOf(steps(...lines), { version: 2, seed: 0.5 }, 4 * 1024 * 1024);
    const before = { value: Buffer.from(JSON.stringify(value)), contentType: `application/vnd.quorate.${type}+json` };
    const { change, reply } = many.apply({ ...before, meta: [] }, NOW_MS);
    expect(textsOf(reply).at(-1)).toBe(type === 'list' ? ':30000\r\n' : ':1\r\n');
    const after = change?.kind === 'put' ? JSON.parse(Buffer.from(change.value).toString()) : undefined;
    expect(Object.keys(after)).toHaveLength(30_000);
  }
});

describe('a repeated command has its first answer,', () => {
  it.each([[['+OK\r\n']], [['+OK\r\n', '+OK\r\n']], [[':0\r\n']], [[':4294967279\r\n']], [['$-1\r\n']]])(
    'such as %j',
    (texts) => {
      const replies = repliesFromShortReply(shortReplyOf(texts), texts.length);
      expect(replies.map((reply) => encodeReply(reply, 2))).toEqual(texts);
    },
  );

  it.each([[[':4294967280\r\n']], [[':-1\r\n']], [['$1\r\na\r\n']], [[':1\r\n', ':2\r\n']], [['-ERR a\r\n']]])(
    'or an error that says that it was done, such as for %j',
    (texts) => {
      const replies = repliesFromShortReply(shortReplyOf(texts), texts.length);
      expect(replies).toHaveLength(texts.length);
      for (const reply of replies) expect(encodeReply(reply, 2)).toMatch(/^-ERR the command was applied/);
    },
  );
});
