import type { InProcessCluster } from './in-process-cluster.ts';
import { errorOf, put } from './requests.ts';

/** Leaves the node's hybrid clock ten minutes ahead, and its wall clock right. `bucket` must be linearizable. */
export async function runAloneWithFastClock(cluster: InProcessCluster, node: string, bucket: string): Promise<void> {
  await cluster.stop(node);
  cluster.loses = (from, to) => from === node || to === node;
  cluster.wallAheadMs.set(node, 600_000);
  await cluster.launch(node);
  await cluster.pass(5000);
  await cluster.settle(errorOf(cluster.node(node).api.keys.write(put('alone', '', { bucket }))));
  cluster.loses = () => false;
  cluster.wallAheadMs.clear();
  await cluster.pass(10_000);
}
