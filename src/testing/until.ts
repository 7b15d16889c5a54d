import { setTimeout as pause } from 'node:timers/promises';

const POLL_MS = 50;

/** Polls until the condition holds. Rejects, naming `what`, if it does not hold in time. */
export async function until(holds: () => Promise<boolean>, withinMs: number, what: string): Promise<void> {
  const endMs = performance.now() + withinMs;
  while (!(await holds())) {
    if (performance.now() > endMs) throw new Error(`waited ${withinMs} ms in vain until ${what}`);
    await pause(POLL_MS);
  }
}
