import { SIGNALS } from '../../src/cli/process-signals.ts';

const removals = new Set<() => void>();

/**
 * Calls `remove` when this process ends by a signal, by `process.exit` or by an error that nobody caught. It must do
 * its work in one step: in the last moment of a process nothing can be waited for. Returns what to call once the work
 * was done before.
 */
export function removedAtTheEnd(remove: () => void): () => void {
  if (removals.size === 0) watch('on');
  removals.add(remove);
  return () => {
    if (removals.delete(remove) && removals.size === 0) watch('off');
  };
}

/** While nothing is to be removed, a signal does what it does without us. */
function watch(which: 'on' | 'off'): void {
  for (const signal of SIGNALS) process[which](signal, endBy);
  process[which]('exit', removeAll);
}

function endBy(signal: NodeJS.Signals): void {
  removeAll();
  process.kill(process.pid, signal);
}

function removeAll(): void {
  for (const remove of removals) remove();
  removals.clear();
  watch('off');
}
