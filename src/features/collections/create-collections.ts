import type { CoordinatorDeps } from '../../coordinator/coordinator-deps.ts';
import { PageCache } from './pages/page-cache.ts';
import type { PageDeps } from './pages/page-deps.ts';
import { HOLD_PAGES, PageHolds } from './pages/page-holds.ts';
import { CHANGE_PAGES, FETCH_PAGES } from './pages/page-messages.ts';
import { changePagesHandler, fetchPagesHandler, PageStore } from './pages/page-store.ts';
import { pageIdGenerator } from './tree/page-format.ts';

/** Large collections: stores their pages, and serves them to other nodes. */
export function createCollections(core: CoordinatorDeps): PageDeps {
  const { calls, store, random } = core;
  const deps: PageDeps = {
    ...core,
    pageStore: new PageStore(core),
    pageCache: new PageCache(),
    pageHolds: new PageHolds(core),
    newPageId: pageIdGenerator((length) => random.bytes(length)),
  };
  calls.serve(FETCH_PAGES, fetchPagesHandler(deps.pageStore));
  calls.serve(CHANGE_PAGES, changePagesHandler(deps.pageStore, store));
  calls.listen(HOLD_PAGES, (_, body) => deps.pageHolds.onNotice(body));
  return deps;
}
