import { setTimeout as pause } from 'node:timers/promises';
import type { Failure, Operation } from '../stores/store.ts';
import { type Load, measure } from './measure.ts';
import { keyName, PUT } from './operations.ts';

export interface FillOptions extends Omit<Load, 'mix'> {
  /** Default: an update of key-i. */
  readonly operationOf?: (i: number) => Operation;
  /** For each key. */
  readonly attempts?: number;
}

const PROGRESS_KEYS = 500;
const ATTEMPTS = 20;

/**
 * Writes every key once: key-0 to key-(keys - 1). Retries a failed write, and rejects if it fails too often. Returns the
 * number of retries for each kind of failure.
 */
export async function fill(options: FillOptions, onProgress?: (written: number) => void) {
  const { connections, keys, operationOf = (i): Operation => ({ kind: 'update', key: keyName(i) }) } = options;
  const { attempts = ATTEMPTS } = options;
  const retries: Record<Failure, number> = {};
  let next = 0;
  const operate: Load['operate'] = async (_, client) => {
    const operation = operationOf(next++);
    if (next % PROGRESS_KEYS === 0 || next === keys) onProgress?.(next);
    for (let attempt = 1; ; attempt++) {
      const failure = await client.run(operation);
      if (failure === undefined) return undefined;
      if (attempt === attempts) throw new Error(`cannot write ${operation.key}: ${failure}, ${attempts} times`);
      retries[failure] = (retries[failure] ?? 0) + 1;
      await pause(attempt * 10);
    }
  };
  await measure({ ...options, mix: PUT, connections: Math.min(connections, keys), operate }, { requests: keys });
  return retries;
}
