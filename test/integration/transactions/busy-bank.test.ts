/** Transfers keep the accounts of a bank busy, while other callers read all of them at once. No node fails. */
import { expect, it } from 'vitest';
import { sum } from '../../../src/core/lists.ts';
import { randomOf } from '../../support/in-process-cluster.ts';
import { valuesOf } from '../../support/requests.ts';
import { delayLinks } from '../../support/slow-links.ts';
import { add, named, set, TransactionCluster } from '../../support/transactions.ts';

const ACCOUNTS = 20;
const account = (at: number): string => `left/${at % ACCOUNTS}`;

it.each([
  { oneWayMs: 15, timeoutMs: 3000, forMs: 6000 },
  { oneWayMs: 50, timeoutMs: 10_000, forMs: 15_000 },
])(
  'with $oneWayMs ms one way, reads of all accounts and transfers all succeed',
  async ({ oneWayMs, timeoutMs, forMs }) => {
    const cluster = await TransactionCluster.started({ nodes: 5 });
    delayLinks(cluster, () => oneWayMs);
    // The nodes measure their links.
    await cluster.pass(3000);
    const { next } = randomOf('bank');
    const below = (count: number): number => Math.floor(count * next());
    const endMs = cluster.nowMs + forMs;
    const totals: number[] = [];
    let transfers = 0;

    async function transfer(node: string): Promise<void> {
      const from = below(ACCOUNTS);
      const to = from + 1 + below(ACCOUNTS - 1);
      const items = [add(account(from), -1), add(account(to), 1), set(`ledger/${transfers++}`, '')];
      await cluster.begin(node, items, { timeoutMs });
    }

    async function readAll(node: string): Promise<void> {
      const keys = Array.from({ length: ACCOUNTS }, (_, at) => named(account(at)));
      const results = await cluster.keys(node).getTogether({ keys, timeoutMs });
      totals.push(sum(results.map((result) => Number(valuesOf(result)[0] ?? 0))));
    }

    const callers = (count: number, pauseMs: number, call: (node: string) => Promise<void>) =>
      Array.from({ length: count }, async () => {
        while (cluster.nowMs < endMs) {
          await call(`n${1 + below(5)}`);
          await cluster.sleep(below(pauseMs));
        }
      });

    await cluster.settle(Promise.all([...callers(8, 100, transfer), ...callers(2, 400, readAll)]), 2 * forMs);
    expect(new Set(totals)).toEqual(new Set([0]));
    expect(totals.length).toBeGreaterThan(5);
    expect(transfers).toBeGreaterThan(40);
    expect(sum(cluster.ids.map((id) => cluster.node(id).transactions.aborted))).toBe(0);
    expect([...cluster.fatal.values()]).toEqual([]);
  },
);
