import { expect, it } from 'vitest';
import { checkAcknowledged, checkBooks, type Outcome } from './bank/books.ts';

const balances = (a: number, b: number) => new Map(Object.entries({ a, b }));
const OPENING = balances(10, 10);

function kindsOf(a: number, b: number, isInLedger: boolean, outcome: Outcome): readonly string[] {
  const ledger = new Map(isInLedger ? [['t', { from: 'a', to: 'b', amount: 3 }]] : []);
  const [books, outcomes] = [{ balances: balances(a, b), ledger }, new Map([['t', outcome]])];
  const violations = [...checkBooks('it', OPENING, books, outcomes), ...checkAcknowledged(books, outcomes)];
  return [...new Set(violations.map(({ kind }) => kind))];
}

it.each([
  ['an acknowledged transfer', 7, 13, true, 'acknowledged', []],
  ['an unknown one that was applied', 7, 13, true, 'unknown', []],
  ['an unknown one that was not', 10, 10, false, 'unknown', []],
  ['half a transfer', 7, 10, true, 'unknown', ['not linearizable']],
  ['one without its entry', 7, 13, false, 'unknown', ['not linearizable']],
  ['one that was applied twice', 4, 16, true, 'acknowledged', ['not linearizable']],
  ['a refused one that was applied', 7, 13, true, 'refused', ['invented']],
  ['an acknowledged one that was not', 10, 10, false, 'acknowledged', ['lost']],
] as const)('judges %s', (_, a, b, isInLedger, outcome, kinds) => {
  expect(kindsOf(a, b, isInLedger, outcome)).toEqual(kinds);
});
