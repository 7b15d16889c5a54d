/** The rules of a bank's books, whether they were read from the cluster or from a backup. */
import type { Violation } from '../check-ledger.ts';

export interface Transfer {
  readonly from: string;
  readonly to: string;
  readonly amount: number;
}

export type Balances = ReadonlyMap<string, number>;

export interface Books {
  readonly balances: Balances;
  /** The transfers since the opening balances, by id. */
  readonly ledger: ReadonlyMap<string, Transfer>;
}

/** What a teller was told in the end. */
export type Outcome = 'acknowledged' | 'refused' | 'unknown';

const totalOf = (balances: Balances): number => [...balances.values()].reduce((sum, one) => sum + one, 0);

/** `source`: where the balances are from. */
export function checkTotal(source: string, opening: Balances, balances: Balances): readonly Violation[] {
  const [expected, total] = [totalOf(opening), totalOf(balances)];
  const texts = [
    ...(total === expected ? [] : [`has a total of ${total}, expected ${expected}`]),
    ...[...balances].flatMap(([account, balance]) => (balance < 0 ? `has ${balance} in ${account}` : [])),
  ];
  return texts.map((text) => ({ kind: 'not linearizable', key: 'accounts', text: `${source} ${text}` }));
}

/** Each balance follows from the ledger, so each transfer was applied whole, and once. None of them was refused. */
export function checkBooks(
  source: string,
  opening: Balances,
  { balances, ledger }: Books,
  outcomes: ReadonlyMap<string, Outcome>,
): readonly Violation[] {
  const violations = [...checkTotal(source, opening, balances)];
  const expected = new Map(opening);
  for (const [id, { from, to, amount }] of ledger) {
    expected.set(from, (expected.get(from) ?? 0) - amount).set(to, (expected.get(to) ?? 0) + amount);
    const outcome = outcomes.get(id) ?? 'never sent';
    if (outcome === 'refused' || outcome === 'never sent')
      violations.push({ kind: 'invented', key: id, text: `${source} has the transfer ${id}, which was ${outcome}` });
  }
  for (const [key, balance] of expected) {
    const text = `${source} has ${balances.get(key)} in ${key}, but its ledger gives ${balance}`;
    if (balances.get(key) !== balance) violations.push({ kind: 'not linearizable', key, text });
  }
  return violations;
}

export function checkAcknowledged({ ledger }: Books, outcomes: ReadonlyMap<string, Outcome>): readonly Violation[] {
  return [...outcomes]
    .filter(([id, outcome]) => outcome === 'acknowledged' && !ledger.has(id))
    .map(([key]) => ({ kind: 'lost', key, text: `the ledger lacks ${key}, which was acknowledged` }));
}
