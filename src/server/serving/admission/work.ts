import type { StoreError } from '../../../platform/contracts/errors.ts';
import type { Demand } from './demand.ts';

/** The seats that one piece of work holds. */
export interface Permit {
  /** May be called again. `measuredCost`: that of the values read or the script run, which predicts the flow's next costs. */
  release(measuredCost?: number): void;
  /** Releases all but this share of the seats that it had at first, once a part of the work has ended. */
  keepShare(share: number): void;
  /** Releases the seats of a request that was served. Its duration predicts those of its flow. */
  end(): void;
}

/** Work that waits as long as it must, such as an item of a batch. */
export interface Work {
  /** It must release the permit when it ends, and before it waits for another. It must not throw. */
  start(permit: Permit): void;
}

/** Work of which nothing has begun, so that it can be rejected. */
export interface NewRequest extends Work {
  /** The timeout that includes the wait, if there is one by now. */
  timeoutMs(): number | undefined;
  readonly defaultTimeoutMs: number;
  /** How long it may have waited before this node read it. */
  readonly unseenMs: number;
  /** Whether the client has closed its side of the connection. It may still be waiting for the response. */
  isClientClosed(): boolean;
  reject(error: StoreError): void;
}

export interface Waiting {
  readonly demand: Demand;
  readonly work: Work;
  /** Its place in the queue: a time on the monotonic clock. */
  readonly placeMs: number;
  /** When it was queued, in working time, which excludes pauses of the process. */
  readonly sinceMs: number;
}

export interface WaitingRequest extends Waiting {
  readonly work: NewRequest;
}
