import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import { type Poll, TAKEOVER_MS } from './poll.ts';

/** A process with another folder waits this long, so that it does not take the backup from a follower that restarts. */
const RESTART_MS = 30_000;

interface Holder {
  readonly follower: string;
  /** Undefined: any process of that folder. */
  readonly process: string | undefined;
  readonly heardMs: number;
}

/** Lets one process follow this node at a time. Two would release each other's blocks, and both would lose moments. */
export class FollowerLease {
  private holder: Holder | undefined;

  constructor(private readonly clock: Pick<Clock, 'monotonicMs'>) {}

  /** Keeps other folders away until the follower of this one has had the time to come. */
  reserveFor(follower: string): void {
    this.holder = { follower, process: undefined, heardMs: this.clock.monotonicMs() };
  }

  clear(): void {
    this.holder = undefined;
  }

  /** Errors: conflict, while another process follows. Legacy: release 0.15.0 names only its folder. */
  take({ follower, process = follower, intent }: Poll): void {
    const { holder } = this;
    const heardMs = this.clock.monotonicMs();
    if (holder !== undefined && holder.process !== process) {
      const silentMs = heardMs - holder.heardMs;
      const isOtherFolder = holder.follower !== follower && intent !== 'check';
      if (isOtherFolder && silentMs < RESTART_MS)
        throw refusal('another folder has the continuous backup of this node');
      if (holder.process !== undefined && silentMs < TAKEOVER_MS) throw refusal('another process follows this node');
    }
    if (intent === undefined) this.holder = { follower, process, heardMs };
    else if (intent === 'leave' && holder?.process === process) this.reserveFor(follower);
  }
}

const refusal = (detail: string): StoreError => new StoreError('conflict', detail, { retryable: false });
