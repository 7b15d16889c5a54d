import type { Server } from 'node:net';
import type { PauseDetector } from '../../replication/membership/failure-detection/heartbeats.ts';

/** The `backlog` with which a server must listen if a {@link ListenQueue} dates its connections. Node's default. */
export const LISTEN_BACKLOG = 511;
/** More than any system queues: Linux takes the backlog plus one, and BSD one and a half times the backlog. */
const QUEUED_MAX = 2 * LISTEN_BACKLOG;

interface Pause {
  readonly beganMs: number;
  /** Once more connections have been taken, none of this pause is left, even if a flood keeps the queue full. */
  readonly takenMax: number;
}

/**
 * Dates the connections that a server accepts (rule no-late-writes). While this process is paused, the operating system
 * goes on opening connections, and buffers their requests. So after a pause, each accepted connection dates from the
 * start of that pause, until the system's queue has been found empty: an event-loop tick has accepted nothing.
 *
 * That holds only for the process that listens. One that is passed connections gets them at the sender's pace, and
 * learns nothing from a tick without one.
 */
export class ListenQueue {
  /** The pauses whose connections may still be queued, the oldest first. */
  private readonly pauses: Pause[] = [];
  private isTicking = false;
  private taken = 0;
  /** Whether the current tick proves nothing: it has taken a connection, or may have looked before the pause. */
  private mayHaveMore = false;

  constructor(
    server: Pick<Server, 'on'>,
    private readonly pause: PauseDetector,
  ) {
    // Node has accepted a connection over `maxConnections`, and closed it.
    server.on('drop', () => this.accepted());
    pause.onEnd((beganMs) => {
      if (!this.isTicking) setImmediate(this.endTick);
      this.isTicking = true;
      this.pauses.push({ beganMs, takenMax: this.taken + QUEUED_MAX });
      this.mayHaveMore = true;
    });
  }

  /** Call it once for each accepted connection. Returns the earliest time at which its client may have opened it. */
  accepted(): number {
    const nowMs = this.pause.check();
    this.taken++;
    this.mayHaveMore = true;
    while (this.taken > (this.pauses[0]?.takenMax ?? Infinity)) this.pauses.shift();
    return this.pauses[0]?.beganMs ?? nowMs;
  }

  private readonly endTick = (): void => {
    this.pause.check();
    if (!this.mayHaveMore) this.pauses.length = 0;
    this.mayHaveMore = false;
    this.isTicking = this.pauses.length > 0;
    if (this.isTicking) setImmediate(this.endTick);
  };
}
