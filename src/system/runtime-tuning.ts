import { executionAsyncResource } from 'node:async_hooks';
import { constants, type NodeGCPerformanceDetail, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { HeapGrowth } from './heap-growth.ts';

/** Adapts V8 to a server that runs for long. It affects the whole process, so call it once. */
export function tuneRuntime(): void {
  limitHeapGrowth();
  keepRequestsYoung();
  keepTicksFast();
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

const retained: object[] = [];

/**
 * Keeps one of the objects that `process.nextTick` makes. If a major collection finds none, V8 forgets their shape, and
 * builds them on its slow path from then on: in 500 ns instead of 150 (Node 20). A request makes several.
 */
function keepTicksFast(): void {
  process.nextTick(() => retained.push(executionAsyncResource()));
}
