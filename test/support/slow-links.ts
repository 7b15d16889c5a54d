import type { InProcessCluster } from './in-process-cluster.ts';

/** Delays the messages of each link, and keeps their order, as TCP does. It takes over `cluster.loses`. */
export function delayLinks(
  cluster: InProcessCluster,
  delayMs: (from: string, to: string, message: Uint8Array) => number,
): void {
  const queues = new Map<string, Uint8Array[]>();
  const busyUntilMs = new Map<string, number>();
  let isReleasing = false;
  cluster.loses = (from, to, message) => {
    if (isReleasing) return false;
    const [link, nowMs] = [`${from}>${to}`, cluster.clock.monotonicMs()];
    const dueMs = Math.max(nowMs + delayMs(from, to, message), busyUntilMs.get(link) ?? 0);
    const queue = queues.get(link) ?? [];
    queue.push(Uint8Array.from(message));
    queues.set(link, queue);
    busyUntilMs.set(link, dueMs);
    cluster.clock.after(dueMs - nowMs, () => {
      const oldest = queue.shift();
      isReleasing = true;
      if (oldest !== undefined && cluster.isRunning(from)) cluster.send(from, to, oldest);
      isReleasing = false;
    });
    return true;
  };
}
