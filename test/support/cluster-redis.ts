import type { Clock } from '../../src/platform/contracts/ports.ts';
import { TickBudget } from '../../src/platform/scheduling/tick-budget.ts';
import { Session } from '../../src/server/redis/connection/session.ts';
import { CommandRunner } from '../../src/server/redis/dispatch/command-runner.ts';
import { interpret } from '../../src/server/redis/dispatch/interpreter.ts';
import { KeyQueue } from '../../src/server/redis/keys/key-queue.ts';
import { encodeReply } from '../../src/server/redis/protocol/reply.ts';
import { RedisServer } from '../../src/server/redis/server.ts';
import { RequestDeadline } from '../../src/server/serving/request-deadline.ts';
import { Service } from '../../src/server/serving/service.ts';
import { httpOptions } from './http-server.ts';
import type { InProcessCluster } from './in-process-cluster.ts';
import { MemoryNodeApi } from './memory-node-api.ts';

type Cluster = Pick<InProcessCluster, 'node'> & { readonly clock: Clock };

export type RedisConnection = (...words: readonly string[]) => Promise<string>;

/** The deadline of a command that has not waited, however late it begins. */
export const JUST_SENT = new RequestDeadline(
  { monotonicMs: () => 0 },
  Number.MAX_SAFE_INTEGER,
  Number.MAX_SAFE_INTEGER,
);

/** What the Redis connections of a running node share. */
export function redisDepsOf(cluster: Cluster, id: string): RedisServer['deps'] {
  const { api, redis } = cluster.node(id);
  const { clock } = cluster;
  const service = new Service({ ...httpOptions(new MemoryNodeApi()), api, clock, tickBudget: new TickBudget(clock) });
  return new RedisServer(service, redis).deps;
}

/** A Redis connection without a socket to a running node. Replies are RESP2. */
export function connectRedis(cluster: Cluster, id: string): RedisConnection {
  const deps = redisDepsOf(cluster, id);
  const queue = new KeyQueue({ ...deps, written: () => {}, hasCapacity: () => true, isClientClosed: () => false });
  const origin = {
    deadline: () => JUST_SENT,
    reserve: () => true,
    quit: () => {},
    setBlocked: () => {},
    push: () => false,
    destroy: () => {},
  };
  const runner = new CommandRunner(deps, new Session(1), queue, origin);
  return (...words) =>
    new Promise((resolve) => {
      const take = () => interpret(runner, words, (reply) => resolve(encodeReply(reply, 2)));
      if (runner.gate.isClosed) runner.gate.defer(take);
      else take();
      queue.begin();
    });
}
