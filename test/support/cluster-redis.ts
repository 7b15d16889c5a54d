import { Semaphore } from '../../src/core/semaphore.ts';
import { HttpContext } from '../../src/http/http-context.ts';
import type { WaitQueueDeps } from '../../src/redis/blocking/wait-queue.ts';
import { WaitingClients } from '../../src/redis/blocking/waiting-clients.ts';
import { Buckets } from '../../src/redis/buckets.ts';
import { Interpreter } from '../../src/redis/interpreter.ts';
import { KeyQueue } from '../../src/redis/keys/key-queue.ts';
import { RedisMetrics } from '../../src/redis/metrics.ts';
import { encodeReply } from '../../src/redis/protocol/reply.ts';
import { Subscriptions } from '../../src/redis/pubsub/subscriptions.ts';
import { Scripts } from '../../src/redis/scripts/scripts.ts';
import { Sentinel } from '../../src/redis/sentinel/sentinel.ts';
import { Session } from '../../src/redis/session.ts';
import { MemoryStore } from '../../src/testing/memory-store.ts';
import { httpOptions } from './http-server.ts';
import type { InProcessCluster } from './in-process-cluster.ts';

export type RedisConnection = (...words: readonly string[]) => Promise<string>;

/** A Redis connection without a socket to a running node. Replies are RESP2. */
export function connectRedis(cluster: InProcessCluster, id: string): RedisConnection {
  const { api } = cluster.node(id);
  const service = new HttpContext({ ...httpOptions(new MemoryStore()), api, clock: cluster.clock });
  const permits: WaitQueueDeps['permits'] = {
    reads: new Semaphore(10),
    writes: new Semaphore(10),
    longReplies: new Semaphore(1),
  };
  const shared = { service, permits, buckets: new Buckets(api, cluster.clock) };
  const queue = new KeyQueue({ ...shared, written: () => {}, hasCapacity: () => true });
  const deps = {
    ...shared,
    subscriptions: new Subscriptions(),
    sentinel: new Sentinel(service, () => []),
    scripts: new Scripts(service),
    waiting: new WaitingClients(shared),
    metrics: new RedisMetrics(service.options.metrics, () => 1),
    clients: () => [],
  };
  const origin = { waitedMs: () => 0, quit: () => {}, setBlocked: () => {}, push: () => false, destroy: () => {} };
  const interpreter = new Interpreter(deps, new Session(1), queue, origin);
  return (...words) =>
    new Promise((resolve) => {
      const take = () => interpreter.take(words, (reply) => resolve(encodeReply(reply, 2)));
      if (interpreter.gate.isClosed) interpreter.gate.defer(take);
      else take();
      queue.begin();
    });
}
