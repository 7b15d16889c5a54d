import { expect, it } from 'vitest';
import { type Call, judge } from './model.ts';
import { outcomeOf, type Seen } from './replies.ts';

/** Times are in seconds. */
type Line = readonly [calledAt: number, returnedAt: number, command: string, reply: Seen];

function verdictOn(...lines: readonly Line[]): string {
  const callOf = ([calledAt, returnedAt, command, reply]: Line): Call => ({
    commands: [command.split(' ')],
    follows: [],
    calledAt,
    returnedAt,
    earliestMs: 1000 * calledAt,
    latestMs: 1000 * returnedAt,
    outcome: outcomeOf(reply),
    replies: [reply],
  });
  return judge(lines.map(callOf), ['a', 'b']).kind;
}

const ADDED: Line = [0, 1, 'SADD a m', 1];

it('lets a write take effect after ERR, but only once, and never after TRYAGAIN', () => {
  expect(verdictOn([0, 1, 'INCR a', '-ERR late'], [2, 3, 'GET a', null], [4, 5, 'GET a', '1'])).toBe('explained');
  expect(verdictOn([0, 1, 'INCR a', '-ERR late'], [2, 3, 'GET a', '2'])).toBe('violation');
  expect(verdictOn([0, 1, 'INCR a', '-TRYAGAIN later'], [2, 3, 'GET a', '1'])).toBe('violation');
});

it('lets a moving member be in both sets, but never in neither', () => {
  const move: Line = [2, 9, 'SMOVE a b m', 1];
  expect(verdictOn(ADDED, move, [3, 4, 'SCARD b', 1], [5, 6, 'SCARD a', 1])).toBe('explained');
  expect(verdictOn(ADDED, move, [3, 4, 'SCARD a', 0], [5, 6, 'SCARD b', 0])).toBe('violation');
});

it('shows the copy of a move that reports no change only until its reply', () => {
  const lost: readonly Line[] = [ADDED, [2, 7, 'SMOVE a b m', 0], [3, 4, 'SREM a m', 1]];
  expect(verdictOn(...lost, [5, 6, 'SCARD b', 1])).toBe('explained');
  expect(verdictOn(...lost, [8, 9, 'SCARD b', 1])).toBe('violation');
});

it('lets renames in both directions overtake each other, but leave no copy', () => {
  const renames: readonly Line[] = [
    [0, 1, 'SET a v', '+OK'],
    [4, 32, 'RENAMENX a b', 1],
    [23, 39, 'RENAME b a', '+OK'],
    [26, 30, 'RENAMENX a b', 0],
    [27, 33, 'RENAME b a', '+OK'],
    [28, 41, 'RENAME a b', '+OK'],
    [34, 37, 'RENAMENX a b', 0],
    [36, 40, 'RENAME b a', '+OK'],
  ];
  expect(verdictOn(...renames, [42, 43, 'GET a', null], [44, 45, 'GET b', 'v'])).toBe('explained');
  expect(verdictOn(...renames, [42, 43, 'GET a', 'v'], [44, 45, 'GET b', 'v'])).toBe('violation');
});

it('lets no two crossing renames empty both keys', () => {
  const renames: readonly Line[] = [
    [0, 1, 'SET a v', '+OK'],
    [2, 5, 'RENAME a b', '+OK'],
    [3, 4, 'RENAME b a', '+OK'],
  ];
  expect(verdictOn(...renames, [6, 7, 'GET a', 'v'], [8, 9, 'GET b', null])).toBe('explained');
  expect(verdictOn(...renames, [6, 7, 'GET a', null], [8, 9, 'GET b', null])).toBe('violation');
});

it('lets no two crossing moves take a member from both sets', () => {
  const moves: readonly Line[] = [ADDED, [2, 5, 'SMOVE a b m', 1], [3, 4, 'SMOVE b a m', 1]];
  expect(verdictOn(...moves, [6, 7, 'SCARD a', 1], [8, 9, 'SCARD b', 0])).toBe('explained');
  expect(verdictOn(...moves, [6, 7, 'SCARD a', 0], [8, 9, 'SCARD b', 0])).toBe('violation');
});

it('lets a key expire neither early nor late', () => {
  const set: Line = [0, 1, 'SETEX a 2 v', '+OK'];
  expect(verdictOn(set, [2.1, 2.2, 'GET a', 'v'], [2.3, 2.4, 'GET a', null])).toBe('explained');
  expect(verdictOn(set, [1.1, 1.2, 'GET a', null])).toBe('violation');
  expect(verdictOn(set, [4, 5, 'GET a', 'v'])).toBe('violation');
});

it('lets a blocking pop skip only items that were added while it ran', () => {
  const pushes: readonly Line[] = [
    [0, 1, 'LPUSH a old', 1],
    [3, 4, 'LPUSH a new', 2],
  ];
  expect(verdictOn(...pushes, [2, 6, 'BLPOP a 0', ['a', 'old']])).toBe('explained');
  expect(verdictOn(...pushes, [5, 6, 'BLPOP a 0', ['a', 'old']])).toBe('violation');
});
