import { fill } from '../load/fill.ts';
import { type Load as AnyLoad, measure } from '../load/measure.ts';
import { PUT } from '../load/operations.ts';
import { failedOf } from '../report/series.ts';

/**
 * Writes to the first `keys` keys in a closed loop. `operations` is all that was sent, with no warm-up left out, since
 * what nodes used meanwhile is divided by it. `clientCpuUs` is of the load generator, an operation.
 */
export type Load = (
  urls: readonly string[],
  keys: number,
  seconds: number,
) => Promise<{ readonly operations: number; readonly clientCpuUs: number }>;

/** Writes the first `keys` keys once each, and resolves when all are acknowledged. */
export type Fill = (urls: readonly string[], keys: number) => Promise<void>;

type PutOptions = Pick<AnyLoad, 'store' | 'write' | 'valueBytes' | 'connections'>;

/** Rejects when a put does not succeed: what it costs would be unknown. */
export function putLoad(options: PutOptions): Load {
  return async (addresses, keys, seconds) => {
    const found = await measure({ ...options, mix: PUT, addresses, keys }, { seconds });
    const { errors, clientCpuUs } = found.sample();
    const failed = failedOf({ median: { errors } });
    if (failed > 0) throw new Error(`${failed} requests did not succeed: ${JSON.stringify(errors)}`);
    return { operations: found.latencies.count, clientCpuUs };
  };
}

/** Rejects when a put does not succeed, however often it is tried. */
export function putFill(options: PutOptions): Fill {
  return (addresses, keys) => fill({ ...options, addresses, keys });
}
