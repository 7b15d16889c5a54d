/**
 * Transactions over keys of linearizable buckets, without a leader. The node that receives one coordinates it:
 *
 * 1. It locks all keys. Each proposer evaluates its item like any write, and stores the result in a lock.
 * 2. It claims a new record, listing the locks of the writes. That is the commit, unless a blocked request has claimed
 *    the record first, which is the abort. Then it begins again.
 * 3. It unlocks the keys, which applies the writes, and responds.
 * 4. It unlocks the record.
 *
 * As in Percolator (Peng and Dabek, OSDI 2010), whoever meets a lock can finish or abort its transaction.
 */

import { isBucket } from '../../core/bucket-name.ts';
import type { ObjectKey } from '../../core/ids.ts';
import { sum } from '../../core/lists.ts';
import { FIRST_WITH_LOCKS, type Lock } from '../../core/versions/lock.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type {
  GetResult,
  GetTogetherRequest,
  NamedKey,
  TransactionRequest,
  TransactionResult,
} from '../../replication/coordinator/api.ts';
import { requireClientView, whyNoCoordinator } from '../../replication/coordinator/outdated-view.ts';
import { resultOfRead } from '../linearizable/requests/requests.ts';
import { errorOf } from './items.ts';
import { requireWithinLimit, valueBytesIn } from './read-pass.ts';
import { settle, type TransactionDeps } from './records.ts';
import { RENEW_LOCKS, renewalHandler } from './renewals.ts';
import { ignoreFailure } from './steps.ts';
import { Transaction, type TransactionCounts } from './transaction.ts';

export class Transactions {
  readonly counts: TransactionCounts = { attempts: 0, aborted: 0, settled: 0 };

  constructor(private readonly deps: TransactionDeps) {
    deps.calls.listen(RENEW_LOCKS, renewalHandler(deps));
  }

  async transact(request: TransactionRequest): Promise<TransactionResult> {
    this.requireReady(request.items);
    return { items: await new Transaction(this.deps, this.counts, request).run() };
  }

  async getTogether({ keys, timeoutMs }: GetTogetherRequest): Promise<readonly GetResult[]> {
    this.requireReady(keys);
    const items = keys.map(({ bucket, key }) => ({ bucket, key, change: undefined }));
    const outcomes = await new Transaction(this.deps, this.counts, { items, timeoutMs }, true).readValues();
    // The values may have grown between the first pass and their locks.
    requireWithinLimit(sum(outcomes.map(valueBytesIn)));
    const results = keys.flatMap((named, at) => {
      const outcome = outcomes[at];
      return outcome === undefined ? [] : [resultOfRead(this.deps, { ...named, timeoutMs }, outcome)];
    });
    return Promise.all(results);
  }

  /** After a failure, the lock is found again. */
  settle(key: ObjectKey, lock: Lock): Promise<void> {
    this.counts.settled++;
    return settle(this.deps, key, lock).catch(ignoreFailure);
  }

  /** Errors: not-ready; bad-bucket, as for the hidden bucket of the records. */
  private requireReady(keys: readonly NamedKey[]): void {
    const { deps } = this;
    requireClientView(deps);
    const obstacle =
      deps.upgradeObstacle()?.problem ??
      whyNoCoordinator(deps) ??
      (deps.hasFormat(FIRST_WITH_LOCKS)
        ? undefined
        : 'transactions need all members to run this release: finish the upgrade');
    if (obstacle !== undefined)
      throw new StoreError('not-ready', obstacle, { outcome: 'not_applied', retryable: true });
    const index = keys.findIndex(({ bucket }) => !isBucket(bucket));
    if (index >= 0)
      throw errorOf({ index }, new StoreError('bad-bucket', 'not the name of a bucket', { outcome: 'not_applied' }));
  }
}
