/** How a paged value interrupts a Paxos round. */

import type { LocalChannel } from '../../../coordinator/driver/channel.ts';
import type { Page } from '../../../core/pages/page.ts';
import type { PageClaim } from '../../collections/pages/page-store.ts';

/** Fetches or stores pages. To the driver, it is a message to this node. */
export interface PageWork {
  readonly kind: 'pages';
  run(): Promise<void>;
}

export const PAGE_WORK: LocalChannel<PageWork, undefined> = {
  local(work, _timeoutMs, listener) {
    work.run().then(
      () => listener.done(undefined),
      (error: unknown) => listener.failed(error),
    );
  },
};

/** Interrupts a proposal that refers to new pages. */
export class UnstoredPages {
  constructor(
    readonly pages: readonly Page[],
    readonly claim: PageClaim,
  ) {}
}
