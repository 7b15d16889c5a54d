import { CommandError } from '../commands/command-error.ts';
import { keyIdOf, type Target } from '../keys/task.ts';
import type { PopCommand } from './take.ts';
import { WaitQueue, type WaitQueueDeps } from './wait-queue.ts';
import { Waiter } from './waiter.ts';

/** Maximum number of keys per client. All are read when it arrives. */
const KEYS_MAX = 1000;
/** Maximum number of keys on which this node's clients block, counted per client. */
const WAITS_MAX = 20_000;

/** This node's blocked clients, in one queue for each key. */
export class WaitingClients {
  private readonly queues = new Map<string, WaitQueue>();
  private readonly deps: WaitQueueDeps;
  private waits = 0;
  count = 0;

  constructor(deps: Omit<WaitQueueDeps, 'newIdempotencyKey' | 'held'>) {
    let count = 0;
    const start = Buffer.from(deps.service.options.random.bytes(9)).toString('base64url');
    this.deps = { ...deps, held: { bytes: 0 }, newIdempotencyKey: () => `${start}${(count++).toString(36)}` };
  }

  /** `check` throws if permissions were revoked. Errors: `ERR` for too many keys; `TRYAGAIN` for too many waits. */
  begin(keys: readonly (PopCommand & { readonly target: Target })[], timeoutMs: number, check: () => void): Waiter {
    if (keys.length > KEYS_MAX) throw new CommandError(`ERR a client can block on at most ${KEYS_MAX} keys`);
    if (this.waits + keys.length > WAITS_MAX)
      throw new CommandError(`TRYAGAIN the clients of this node can block on at most ${WAITS_MAX} keys`);
    this.waits += keys.length;
    this.count++;
    const onDone = (): void => {
      this.count--;
      this.waits -= keys.length;
    };
    const waiter = new Waiter({ timeoutMs, clock: this.deps.service.options.clock, check, onDone });
    const queues = keys.map(({ target, name, args }) => {
      const queue = this.queueAt(target);
      queue.join(waiter, { name, args });
      return queue;
    });
    waiter.begin(queues);
    return waiter;
  }

  private queueAt(target: Target): WaitQueue {
    const name = keyIdOf(target);
    const current = this.queues.get(name);
    if (current !== undefined) return current;
    const { bucket, key } = target;
    const queue = new WaitQueue(this.deps, { bucket, key }, () => this.queues.delete(name));
    this.queues.set(name, queue);
    return queue;
  }
}
