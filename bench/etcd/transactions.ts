/** Quorate's transactions beside etcd's `Txn`. Each counts as one operation, however many keys it has. */
import type { Runner } from '../command/runner.ts';
import { PUT } from '../load/operations.ts';
import { count } from '../report/units.ts';
import { expectValid, tallyOf } from '../report/validity.ts';
import type { Store } from '../stores/store.ts';
import { inTransactions, inTransfers } from '../stores/transactions.ts';
import type { Subject } from './subject.ts';

const KEYS = 10;

/** Returns the pairs of Quorate's and etcd's series. */
export async function measureTransactions(runner: Runner, subjects: readonly Subject[]) {
  const { keys, warmupRequests = 0 } = runner.options;
  /** `writes`: about how many single writes take as long as one transaction. */
  const measure = (workload: string, writes: number, storeOf: (store: Store) => Store) =>
    runner.run(
      subjects.map((target) => ({ target, store: storeOf(target.linearizable), mix: PUT, workload })),
      { turnS: 1, warmupRequests: warmupRequests / writes },
    );
  const transfers = (store: Store): Store => inTransfers(store, keys, 'any');
  // A transfer from each account creates it.
  for (const target of subjects) await runner.fill({ ...target, store: transfers(target.linearizable) });
  const pairs = [
    await measure(`transfers among ${count(keys)} accounts`, 6, transfers),
    await measure(`transactions of ${KEYS} puts`, 2 * KEYS, (store) => inTransactions(store, KEYS, keys)),
    await measure('transfers to one busy account', 100, (store) => inTransfers(store, keys, 'one')),
  ];
  expectValid(pairs.flat().map(tallyOf));
  return pairs;
}
