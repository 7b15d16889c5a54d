/** Many numbered calls of 64 clients to a linearizable bucket, while each of three nodes is paused once, and killed once. */
import { onTestFinished } from 'vitest';
import { ClientError } from '../../../src/client/client-error.ts';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { eventually } from '../../support/eventually.ts';
import { RealCluster } from './real-cluster.ts';

const CLIENTS = 64;
const FAULTS = 6;

export type NumberedCall<Result> = (client: QuorateClient, index: number) => Promise<Result>;

export async function startWithBucket(bucket: string) {
  const cluster = await RealCluster.create();
  onTestFinished(() => cluster.remove());
  await cluster.start();
  const urls = cluster.ids.map((id) => cluster.url(id));
  const client = new QuorateClient(urls);
  await client.bucket(bucket).configure({ conflict: 'linearizable' });
  return { cluster, client };
}

/** Each call is repeated until it throws no `ClientError`. Returns the results by index. */
export async function callAmongFaults<Result>(
  cluster: RealCluster,
  count: number,
  call: NumberedCall<Result>,
): Promise<readonly Result[]> {
  const urls = cluster.ids.map((id) => cluster.url(id));
  const clients = Array.from(
    { length: CLIENTS },
    (_, i) => new QuorateClient([...urls.slice(i % 3), ...urls.slice(0, i % 3)]),
  );
  const perFault = Math.ceil(count / FAULTS);
  const results: Result[] = [];
  let begun = 0;

  async function attempt(client: QuorateClient, index: number): Promise<boolean> {
    try {
      results[index] = await call(client, index);
      return true;
    } catch (error) {
      if (error instanceof ClientError) return false;
      throw error;
    }
  }

  /** Faults follow the progress of the clients, so that each meets requests in flight on a machine of any speed. */
  async function callDuring(fault: () => unknown, recovery: () => unknown): Promise<void> {
    const [first, end] = [begun, Math.min(count, begun + perFault)];
    const work = async (client: QuorateClient): Promise<void> => {
      while (begun < end) {
        const index = begun++;
        if (index === first + Math.floor(0.25 * perFault)) await fault();
        if (index === first + Math.floor(0.6 * perFault)) await recovery();
        await eventually(() => attempt(client, index), { what: `call ${index} succeeds` });
      }
    };
    await Promise.all(clients.map(work));
  }

  for (const id of cluster.ids) {
    await callDuring(
      () => cluster.freeze(id),
      () => cluster.thaw(id),
    );
    const killed: Promise<unknown>[] = [];
    await callDuring(
      () => killed.push(cluster.kill([id])),
      () => Promise.all(killed).then(() => cluster.start([id])),
    );
  }
  return results;
}
