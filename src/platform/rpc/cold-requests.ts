import type { PeerError } from '../contracts/errors.ts';
import type { Clock, Timer } from '../contracts/ports.ts';

const COLD_KEY: PeerError = { code: 'not-ready', message: 'the key is being read from the disk', subcode: 'cold-key' };
/** How long the other requests wait. A healthy disk is faster. */
const WAIT_MS = 10;
/** More cold keys show that the disk limits the whole message. To send each again would only add to the load. */
const RETURNED_MAX = { count: 4, share: 1 / 8 };

interface ColdRequest {
  returnWith(error: PeerError): void;
}

/**
 * The requests of one batch that wait for their keys. If a few of them hold up the others, they are *returned*: the
 * reply names them with the subcode `cold-key`, and their sender repeats each in a message of its own.
 */
export class ColdRequests {
  private readonly waiting = new Set<ColdRequest>();
  private timer: Timer | undefined;

  constructor(
    private readonly batchSize: number,
    private readonly clock: Pick<Clock, 'after'>,
    private readonly isStopped: () => boolean,
  ) {}

  add(request: ColdRequest): void {
    if (this.waiting.size === 0) this.checkLater();
    this.waiting.add(request);
  }

  delete(request: ColdRequest): void {
    if (this.waiting.delete(request) && this.waiting.size === 0) this.timer?.cancel();
  }

  private checkLater(): void {
    this.timer = this.isStopped() ? undefined : this.clock.after(WAIT_MS, () => this.check());
  }

  private check(): void {
    const { waiting, batchSize } = this;
    const areFew = waiting.size <= Math.max(RETURNED_MAX.count, batchSize * RETURNED_MAX.share);
    if (!areFew || waiting.size === batchSize) return this.checkLater();
    for (const request of waiting) request.returnWith(COLD_KEY);
    waiting.clear();
  }
}
