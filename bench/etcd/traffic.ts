/** The requests that clients send to a healthy cluster, and while a node is frozen. */
import { type Client, clientOf } from '../load/client.ts';
import { fill } from '../load/fill.ts';
import { openLoop } from '../load/loops.ts';
import { TIMEOUT_MS } from '../load/measure.ts';
import { GET, type Mix, operationSource, PUT } from '../load/operations.ts';
import { type Failure, randomValues, type Store, wayOf } from '../stores/store.ts';

export const KEYS = 2000;
export const VALUE_BYTES = 100;
/** For each kind. Further requests wait, which counts for their latency. */
const IN_FLIGHT_MAX = 2048;

/** One kind of request. Any number of them may run concurrently. */
export interface RequestKind extends Pick<Client, 'run' | 'close'> {
  readonly name: string;
  readonly mix: Mix;
}

export interface Outcome {
  readonly kind: string;
  /** When the request was due, on the scale of `performance.now()`. */
  readonly dueMs: number;
  /** From then until its response or failure. */
  readonly latencyMs: number;
  readonly failure: Failure | undefined;
}

/** Writes each key once, so that a read that finds nothing is an error. */
export const fillKeys = (store: Store, addresses: readonly string[]): Promise<unknown> =>
  fill({ store, addresses, connections: 32, keys: KEYS, valueBytes: VALUE_BYTES });

/** Writes and reads with the store's default consistency. */
export function putAndGet(store: Store, addresses: readonly string[], prefix = ''): [RequestKind, RequestKind] {
  return [pooled(`${prefix}PUT`, PUT, store, addresses), pooled(`${prefix}GET`, GET, store, addresses)];
}

/**
 * Takes the addresses in turn, and opens another connection whenever all are busy. With a fixed number of connections,
 * a few requests that hang would block those that the store could serve.
 */
function pooled(name: string, mix: Mix, store: Store, addresses: readonly string[]): RequestKind {
  const [read, write] = [wayOf(store.reads, 'quorum'), wayOf(store.writes, 'quorum')];
  const session = { read, write, nextValue: randomValues(VALUE_BYTES), timeoutMs: TIMEOUT_MS };
  const idle = addresses.map((): Client[] => []);
  let sent = 0;
  return {
    name,
    mix,
    async run(operation) {
      const turn = sent++ % addresses.length;
      const client = idle[turn]?.pop() ?? clientOf({ store, addresses, session }, turn);
      const failure = await client.run(operation);
      idle[turn]?.push(client);
      return failure;
    },
    close() {
      for (const client of idle.flat()) client.close();
    },
  };
}

const sourceOf = ({ mix }: RequestKind) => operationSource(mix, 'uniform', KEYS, Math.random);

/** Sends the kinds in turn, in an open loop from now on. Resolves once all requests have ended, and closes the kinds. */
export async function sendTraffic(
  kinds: readonly RequestKind[],
  ratePerS: number,
  seconds: number,
): Promise<readonly Outcome[]> {
  const outcomes: Outcome[] = [];
  const nowMs = performance.now();
  const send = async (kind: RequestKind, turn: number): Promise<void> => {
    const record = (dueMs: number, latencyMs: number, failure?: Failure): void =>
      void outcomes.push({ kind: kind.name, dueMs, latencyMs, failure });
    const recorder = {
      succeeded: (latencyMs: number, _: unknown, dueMs: number) => record(dueMs, latencyMs),
      failed: (failure: Failure, dueMs: number) => record(dueMs, performance.now() - dueMs, failure),
    };
    const delayMs = (1000 * turn) / ratePerS;
    const schedule = {
      startMs: nowMs + delayMs,
      lengthMs: 1000 * seconds - delayMs,
      ratePerS: ratePerS / kinds.length,
    };
    const slots = new Array<RequestKind>(IN_FLIGHT_MAX).fill(kind);
    await openLoop(slots, sourceOf(kind), recorder, schedule, TIMEOUT_MS);
    kind.close();
  };
  await Promise.all(kinds.map(send));
  return outcomes;
}
