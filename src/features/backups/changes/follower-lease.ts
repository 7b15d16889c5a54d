import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import { type Poll, TAKEOVER_MS } from './poll.ts';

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

  /** Errors: conflict, while another process follows. Legacy: release 0.15.0 names only its folder. */
  take({ follower, process = follower, intent }: Poll): void {
    const { holder } = this;
    const heardMs = this.clock.monotonicMs();
    const isHolder = holder?.process === undefined ? holder?.follower === follower : holder.process === process;
    if (holder !== undefined && !isHolder && heardMs < holder.heardMs + TAKEOVER_MS) {
      const folder = holder.follower === follower ? 'this folder, or a copy of it' : 'another folder';
      throw new StoreError('conflict', `another process follows this node, with ${folder}`, { retryable: false });
    }
    if (intent === undefined) this.holder = { follower, process, heardMs };
    else if (intent === 'leave') this.holder = undefined;
  }
}
