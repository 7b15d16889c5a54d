import { QuorateClient } from '../../src/client/quorate-client.ts';
import type { Runner } from '../command/runner.ts';
import { ownTarget } from '../command/target.ts';
import { configureBucket } from '../stores/configure-bucket.ts';
import { quorate } from '../stores/quorate.ts';
import type { Subject } from './subject.ts';
import { fillKeys, putAndGet } from './traffic.ts';

const FROZEN = 'n3';
const LINEARIZABLE = 'bench-linearizable';

/** Starts three nodes. The runner removes them. */
export async function openQuorate(runner: Runner): Promise<Subject> {
  const target = await runner.open(ownTarget({}));
  const { cluster } = target;
  const healthy = cluster.ids.filter((id) => id !== FROZEN).map((id) => cluster.url(id));
  const linearizable = quorate(cluster.n, LINEARIZABLE);
  runner.say('filling');
  await configureBucket(new QuorateClient(healthy), LINEARIZABLE, { conflict: 'linearizable' });
  for (const store of [target.store, linearizable]) await fillKeys(store, cluster.urls);
  return {
    ...target,
    setup: { store: 'quorate' },
    // With the lead-in, this is longer than nodes avoid a peer that has been slow or unreachable.
    restS: 6,
    newKinds: () => [...putAndGet(target.store, healthy), ...putAndGet(linearizable, healthy, 'linearizable ')],
    signal: (signal) => cluster.signal(FROZEN, signal),
    recover: () => cluster.meet(),
  };
}
