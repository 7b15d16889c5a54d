import { bucketOf, type NodeId, type ObjectKey } from '../../core/ids.ts';
import { partitionKeyOf } from '../../core/ring/partition-key.ts';
import type { Clock } from '../../platform/contracts/ports.ts';
import { defineMethod } from '../../platform/rpc/method.ts';

/** Subscribes for a while to the notice that a bucket, partition key or key has changed. */
export const WATCH_CHANGES = defineMethod('watch', 34);
export const HAS_CHANGED = defineMethod('changed', 35);

/** The name for changes of all keys within a partition key. Without the `/`, it would be that of a single key. */
export const nameOfPartitionKey = (partitionKey: ObjectKey): string => `${partitionKey}/`;

/** Wakes listeners that wait for changes of a bucket, partition key or key. Without any, it costs one comparison. */
export class ChangeSignal {
  private readonly waiting = new Map<string, Set<() => void>>();

  /** Hot path of every write. */
  changed(key: ObjectKey): void {
    if (this.waiting.size === 0) return;
    this.wake(bucketOf(key));
    this.wake(key);
    const partitionKey = partitionKeyOf(key);
    if (partitionKey !== key) this.wake(nameOfPartitionKey(partitionKey));
  }

  wake(name: string): void {
    const woken = this.waiting.get(name);
    if (woken === undefined) return;
    this.waiting.delete(name);
    for (const wake of woken) wake();
  }

  /** Calls `wake` once, at the next change. Returns a function that cancels that. */
  next(name: string, wake: () => void): () => void {
    const others = this.waiting.get(name) ?? new Set();
    others.add(wake);
    this.waiting.set(name, others);
    return () => {
      others.delete(wake);
      if (others.size === 0 && this.waiting.get(name) === others) this.waiting.delete(name);
    };
  }

  /** Calls `wake` at every change. Returns a function that unsubscribes. */
  follow(name: string, wake: () => void): () => void {
    let cancel = (): void => {};
    const wait = (): void => {
      cancel = this.next(name, () => {
        wait();
        wake();
      });
    };
    wait();
    return () => cancel();
  }
}

/** How long a subscription lasts. */
export const WATCH_MS = 10_000;
/** Changes within this time share one notification. */
const NOTIFY_MS = 10;

/** Notifies subscribed nodes of changes, for their change feeds and blocked Redis clients. */
export class ChangeWatch {
  /** By name and node: when the subscription ends. */
  private readonly watched = new Map<string, Map<NodeId, number>>();
  private readonly cancels = new Map<string, () => void>();

  constructor(
    private readonly signal: ChangeSignal,
    private readonly clock: Pick<Clock, 'monotonicMs' | 'after'>,
    private readonly notify: (node: NodeId, name: string) => void,
  ) {}

  watch(node: NodeId, name: string): void {
    const nodes = this.watched.get(name);
    const untilMs = this.clock.monotonicMs() + WATCH_MS;
    if (nodes !== undefined) {
      nodes.set(node, untilMs);
      return;
    }
    this.watched.set(name, new Map([[node, untilMs]]));
    this.wait(name);
    this.expireLater(name);
  }

  private wait(name: string): void {
    const cancel = this.signal.next(name, () => {
      const timer = this.clock.after(NOTIFY_MS, () => {
        this.wait(name);
        for (const node of this.watched.get(name)?.keys() ?? []) this.notify(node, name);
      });
      this.cancels.set(name, () => timer.cancel());
    });
    this.cancels.set(name, cancel);
  }

  private expireLater(name: string): void {
    this.clock.after(WATCH_MS, () => {
      const nodes = this.watched.get(name);
      const nowMs = this.clock.monotonicMs();
      for (const [node, untilMs] of nodes ?? []) if (untilMs <= nowMs) nodes?.delete(node);
      if (nodes !== undefined && nodes.size > 0) return this.expireLater(name);
      this.watched.delete(name);
      this.cancels.get(name)?.();
      this.cancels.delete(name);
    });
  }
}
