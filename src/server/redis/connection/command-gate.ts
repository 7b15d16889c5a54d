import type { KeyQueue } from '../keys/key-queue.ts';
import { Failure } from '../protocol/reply.ts';

/**
 * Holds back a connection's later commands while one waits for something that decides what they mean, such as a
 * subscription or the text of a script. Other commands are interpreted as they arrive, and only run in order.
 */
export class CommandGate {
  isClosed = false;
  private deferred: (() => void)[] = [];
  private resumed = 0;

  constructor(private readonly queue: KeyQueue) {}

  /** Only while {@link isClosed}. */
  defer(command: () => void): void {
    this.deferred.push(command);
  }

  /**
   * Awaits the earlier commands, and then `prepare`, which must not reject. Then calls `run`, with the reason if the
   * command cannot be served, and resumes the later commands.
   */
  closeFor(prepare: () => Promise<void>, run: (rejection: Failure | undefined) => void): void {
    this.isClosed = true;
    this.queue.addExclusive(
      () => prepare().then(() => null),
      (reply) => {
        this.isClosed = false;
        run(reply instanceof Failure ? reply : undefined);
        while (!this.isClosed && this.resumed < this.deferred.length) this.deferred[this.resumed++]?.();
        if (this.resumed === this.deferred.length) [this.deferred, this.resumed] = [[], 0];
      },
    );
  }
}
