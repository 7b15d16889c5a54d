import { executionAsyncResource } from 'node:async_hooks';
import { setFlagsFromString } from 'node:v8';

/** Adapts V8 to a server that runs for long. It affects the whole process, so call it once. */
export function tuneRuntime(): void {
  keepHeapSmall();
  keepTicksFast();
}

/**
 * Makes V8 collect garbage once the heap is 30 % larger than its live objects. By default it grows to two or three
 * times their size. With writes to a million keys, a node takes 160 MB with this setting, 177 MB with 50 %, and 215 MB
 * or more without (Node 26), for at most 2 % more processor time. V8 reads the flag at each major collection, so it can
 * be set at runtime.
 */
function keepHeapSmall(): void {
  setFlagsFromString('--heap-growing-percent=30');
}

const retained: object[] = [];

/**
 * Keeps one of the objects that `process.nextTick` makes. If a major collection finds none, V8 forgets their shape, and
 * builds them on its slow path from then on: in 500 ns instead of 150 (Node 20). A request makes several.
 */
function keepTicksFast(): void {
  process.nextTick(() => retained.push(executionAsyncResource()));
}
