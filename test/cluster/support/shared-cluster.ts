import { LocalCluster } from '../../../src/testing/local-cluster.ts';

/** Vitest runs many test files in one process, each with modules of its own. */
const shared = globalThis as { quorateSharedCluster?: Promise<LocalCluster> };

/**
 * Three healthy nodes for all test files of this process that leave them so, and write to buckets of their own. They
 * end with the process, and what they keep is removed. Requests have more time than a busy machine takes for them.
 */
export function sharedCluster(): Promise<LocalCluster> {
  shared.quorateSharedCluster ??= LocalCluster.start({ settings: { timeouts: { request: '30s' } } });
  return shared.quorateSharedCluster;
}
