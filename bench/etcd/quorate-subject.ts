import { QuorateClient } from '../../src/client/quorate-client.ts';
import { fetchRing } from '../../src/client/routing/ring-router.ts';
import { HOLD_MS_MAX } from '../../src/core/hedging/peer-lateness.ts';
import type { Runner } from '../command/runner.ts';
import { ownTarget } from '../command/target.ts';
import { configureBucket } from '../stores/configure-bucket.ts';
import { quorate } from '../stores/quorate.ts';
import type { Subject } from './subject.ts';

const FROZEN = 'n3';
const LINEARIZABLE = 'bench-linearizable';
/** Nodes avoid a peer that was slow, and then take as long to restore its share. Until then, a freeze costs too little. */
const FORGOTTEN_MS = 2 * HOLD_MS_MAX;

/** Starts three nodes. The runner removes them. */
export async function openQuorate(runner: Runner): Promise<Subject> {
  const target = await runner.open(ownTarget({}));
  const { cluster, store } = target;
  await configureBucket(new QuorateClient(cluster.urls), LINEARIZABLE, { conflict: 'linearizable' });
  const linearizable = quorate(cluster.n, LINEARIZABLE);
  const ring = await fetchRing(cluster.urls);
  // The first owner of a linearizable key proposes its writes.
  const isLed = (key: string): boolean => ring.ownersOf(LINEARIZABLE, key)[0] === cluster.url(FROZEN);
  const prepare = () => cluster.meet();
  return {
    ...target,
    healthy: cluster.ids.filter((id) => id !== FROZEN).map((id) => cluster.url(id)),
    linearizable,
    trials: [
      { store, prepare, rowOf: () => 'default' },
      { store: linearizable, prepare, rowOf: (key) => (isLed(key) ? 'linearizableLeader' : 'linearizableFollower') },
    ],
    recoveryMs: FORGOTTEN_MS,
    signal: (signal) => cluster.signal(FROZEN, signal),
  };
}
