import { HedgeDelay, READS, WRITES } from '../../core/hedging/hedge-delay.ts';
import type { Pacer } from '../../platform/scheduling/pacer.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import type { AcceptorCalls } from '../linearizable/proposer/acceptor-calls.ts';
import type { ProposerDeps } from '../linearizable/requests/proposers.ts';
import { collectionValues } from './linearizable-adapter.ts';
import { CHANGE_PAGES, changePagesHandler } from './pages/change-pages.ts';
import { FETCH_PAGES, fetchPagesHandler } from './pages/fetch-pages.ts';
import { PageCache } from './pages/page-cache.ts';
import type { PageDeps } from './pages/page-deps.ts';
import { HOLD_PAGES, PageHolds } from './pages/page-holds.ts';
import { PageStore } from './pages/page-store.ts';
import { PageSweeper } from './pages/page-sweeper.ts';
import { STAGE_PAGES, stagePagesHandler } from './pages/stage-pages.ts';
import { pageIdGenerator } from './tree/page-format.ts';

/**
 * Large collections: stores their pages, serves them to other nodes, and sweeps them. They live in linearizable
 * buckets, which are built with `valuesOn`. Staging and sweeping need those buckets in turn, and begin with `attachTo`.
 */
export function createCollections(core: CoordinatorDeps, pacer: Pacer) {
  const { calls, random } = core;
  const deps: PageDeps = {
    ...core,
    pageStore: new PageStore(core),
    pageCache: new PageCache(),
    pageHolds: new PageHolds(core),
    fetchHedge: new HedgeDelay(READS),
    stageHedge: new HedgeDelay(WRITES),
    newPageId: pageIdGenerator((length) => random.bytes(length)),
  };
  calls.serve(FETCH_PAGES, fetchPagesHandler(deps));
  calls.serve(CHANGE_PAGES, changePagesHandler(deps));
  calls.listen(HOLD_PAGES, (_, body) => deps.pageHolds.onNotice(body));
  return {
    valuesOn: (acceptorCalls: AcceptorCalls) => collectionValues({ ...deps, acceptorCalls }),
    attachTo(linearizable: ProposerDeps): PageSweeper {
      const attached = { ...deps, ...linearizable, pacer };
      calls.serve(STAGE_PAGES, stagePagesHandler(attached));
      return new PageSweeper(attached);
    },
  };
}
