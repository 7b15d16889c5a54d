import { scheduler } from 'node:timers/promises';

/**
 * Runs the task after this event-loop tick and all of its microtasks. The fake timers of a program's tests would stop
 * every form of `setImmediate`.
 */
export function afterTick(task: () => void): void {
  void scheduler.yield().then(task);
}
