import type { PageStore } from '../../replica/page-store.ts';
import type { CoordinatorDeps } from '../coordinator-deps.ts';
import type { PageCache } from './page-cache.ts';
import type { PageHolds } from './page-holds.ts';

export interface PageDeps extends CoordinatorDeps {
  readonly pageStore: PageStore;
  readonly pageCache: PageCache;
  readonly pageHolds: PageHolds;
  readonly newPageId: () => string;
}
