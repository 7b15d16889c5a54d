/**
 * No more than the HTTP server always admits at once. A larger group could be taken for an overload, although
 * requests that need no other node end before the next group begins.
 */
const GROUP_MAX = 32;

/**
 * Runs tasks in groups, once the event-loop tick has read all sockets. No microtask runs within a group, so what its
 * tasks leave to microtasks is batched too. It needs the real event loop, so it is only for code that has sockets.
 */
export class TickQueue {
  private open: (() => void)[] | undefined;

  add(task: () => void): void {
    if (this.open === undefined || this.open.length === GROUP_MAX) {
      this.open = [];
      setImmediate(this.run, this.open);
    }
    this.open.push(task);
  }

  private readonly run = (group: readonly (() => void)[]): void => {
    if (this.open === group) this.open = undefined;
    for (const task of group) task();
  };
}
