import { describe, expect, it } from 'vitest';
import { orFailure } from '../commands/command-error.ts';
import { Failure, Members, Pairs, type Reply, Status } from '../protocol/reply.ts';
import { COMMAND_FLAGS } from './command-flags.ts';
import { describeCommands } from './command-list.ts';
import { COMMANDS } from './command-table.ts';

function plain(reply: Reply): unknown {
  if (reply instanceof Status || reply instanceof Failure) return reply.text;
  if (reply instanceof Members) return reply.all.map(plain);
  if (!(reply instanceof Pairs)) return Array.isArray(reply) ? reply.map(plain) : reply;
  const { flat } = reply;
  return Object.fromEntries(flat.flatMap((name, at) => (at % 2 === 0 ? [[name, plain(flat[at + 1] ?? null)]] : [])));
}

const ask = (line: string): unknown => plain(orFailure(() => describeCommands(COMMANDS, line.split(' '))));

function infoOf(name: string) {
  const [row = []] = ask(`INFO ${name}`) as unknown[][];
  return { arity: row[1], specifications: row[8] as unknown[], subcommands: row[9] as unknown[] };
}

describe('COMMAND INFO', () => {
  it("has Redis' arities", () => {
    const arities = { get: 2, set: -3, lmove: 5, rpoplpush: 3, lmpop: -4, zmpop: -4, exec: 1, wait: 3, memory: -2 };
    for (const [name, arity] of Object.entries({ ...arities, object: -2, 'object|encoding': 3 }))
      expect(infoOf(name).arity, name).toBe(arity);
  });

  const at = (index: number) => ({ type: 'index', spec: { index } });
  const range = (index: number, lastkey: number, keystep = 1) => ({
    begin_search: at(index),
    find_keys: { type: 'range', spec: { lastkey, keystep, limit: 0 } },
  });
  const counted = (index: number) => ({
    begin_search: at(index),
    find_keys: { type: 'keynum', spec: { keynumidx: 0, firstkey: 1, keystep: 1 } },
  });
  const unknown = { begin_search: { type: 'unknown', spec: {} }, find_keys: { type: 'unknown', spec: {} } };
  const read = (place: object) => ({ flags: ['RO', 'access'], ...place });
  const overwritten = (place: object) => ({ flags: ['OW', 'update'], ...place });

  it.each([
    ['get', [read(range(1, 0))]],
    ['mset', [overwritten(range(1, -1, 2))]],
    ['copy', [read(range(1, 0)), overwritten(range(2, 0))]],
    ['bitop', [overwritten(range(2, 0)), read(range(3, -1))]],
    ['eval_ro', [read(counted(2))]],
    ['zunionstore', [overwritten(range(1, 0)), read(counted(2))]],
    ['sort', [read(range(1, 0)), read(unknown), overwritten(unknown)]],
    ['memory|usage', [{ flags: ['RO'], ...range(2, 0) }]],
    ['ping', []],
  ])('specifies the keys of %s', (name, expected) => {
    expect(infoOf(name).specifications).toEqual(expected);
  });

  it('has a key specification for every command with keys', () => {
    for (const [name, { keys }] of COMMANDS) {
      const { specifications, subcommands } = infoOf(name.replace(' ', '|'));
      if (keys !== undefined && subcommands.length === 0) expect(specifications, name).not.toEqual([]);
    }
  });

  it('has flags for every command, and for no other', () => {
    expect([...COMMAND_FLAGS.keys()].map((name) => name.toLowerCase()).sort()).toEqual(
      (ask('LIST') as string[]).sort(),
    );
  });
});

it.each([
  ['GET a', ['a']],
  ['MSET a 1 b 2', ['a', 'b']],
  ['DEL a b', ['a', 'b']],
  ['BLPOP a b 0', ['a', 'b']],
  ['EVAL x 2 a b c', ['a', 'b']],
  ['EVAL x 0 c', []],
  ['LMPOP 1 a LEFT', ['a']],
  ['ZUNIONSTORE a 1 b', ['a', 'b']],
  ['SORT a BY store STORE b', ['a', 'b']],
  ['object encoding a', ['a']],
  ['PING', 'ERR The command has no key arguments'],
  ['NOSUCH a', 'ERR Invalid command specified'],
  ['OBJECT NOSUCH a', 'ERR Invalid command specified'],
  ['GET a b', 'ERR Invalid number of arguments specified for command'],
  ['ZUNION 3 a b', 'ERR Invalid arguments specified for command'],
  ['ZUNION x a b', 'ERR Invalid arguments specified for command'],
])('COMMAND GETKEYS %s', (line, expected) => {
  expect(ask(`GETKEYS ${line}`)).toEqual(expected);
});

it.each(['DOCS', 'GETKEYSANDFLAGS SET a b', 'LIST FILTERBY PATTERN get', 'HELP', 'NOSUCH', 'COUNT 1', 'GETKEYS'])(
  'COMMAND %s gets an error',
  (line) => expect(ask(line)).toMatch(/^ERR /),
);
