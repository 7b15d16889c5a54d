import { constants, type NodeGCPerformanceDetail, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { HeapGrowth } from './heap-growth.ts';

/** Adapts V8 to a server that runs for long. It affects the whole process, so call it once. */
export function tuneRuntime(): void {
  limitHeapGrowth();
  keepRequestsYoung();
}

/**
 * If most objects from a place in the code survive a minor collection, as those of a large batch do, V8 allocates all
 * later ones in the old generation. Each dead request then keeps its young objects alive until a major collection.
 * After one batch, that made every request about 15 % more expensive (Node 20).
 */
function keepRequestsYoung(): void {
  setFlagsFromString('--no-allocation-site-pretenuring');
}

/** V8 reads the flag at each major collection, so it can be changed at runtime. */
function limitHeapGrowth(): void {
  const growth = new HeapGrowth();
  const apply = (): void => setFlagsFromString(`--heap-growing-percent=${growth.percent}`);
  apply();
  new PerformanceObserver((list) => {
    for (const { startTime } of list.getEntries().filter(isMajorCollection)) {
      growth.collected(startTime, getHeapStatistics().used_heap_size);
      apply();
    }
  }).observe({ type: 'gc' });
}

const isMajorCollection = (entry: PerformanceEntry): boolean =>
  'detail' in entry && (entry.detail as NodeGCPerformanceDetail).kind === constants.NODE_PERFORMANCE_GC_MAJOR;
