import type { HedgeDelay } from '../../../core/hedging/hedge-delay.ts';
import type { CoordinatorDeps } from '../../../replication/coordinator/coordinator-deps.ts';
import type { PageCache } from './page-cache.ts';
import type { PageHolds } from './page-holds.ts';
import type { PageStore } from './page-store.ts';

export interface PageDeps extends CoordinatorDeps {
  readonly pageStore: PageStore;
  readonly pageCache: PageCache;
  readonly pageHolds: PageHolds;
  readonly fetchHedge: HedgeDelay;
  readonly stageHedge: HedgeDelay;
  readonly newPageId: () => string;
}
