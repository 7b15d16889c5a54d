/** The requests that clients send to a healthy cluster, and while a node is frozen. */
import { randomInt } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { type Client, clientOf } from '../load/client.ts';
import { keyName } from '../load/operations.ts';
import { type Failure, randomValues, type Store, wayOf } from '../stores/store.ts';

export const VALUE_BYTES = 100;

/** One kind of request. Any number of them may run concurrently. */
export interface RequestKind extends Pick<Client, 'run' | 'close'> {
  readonly operation: 'update' | 'read';
}

export interface Outcome {
  readonly kind: RequestKind;
  readonly key: string;
  /** When the request was due, on the scale of `performance.now()`. */
  readonly dueMs: number;
  /** From then until its response or failure. */
  readonly latencyMs: number;
  readonly failure: Failure | undefined;
}

/** Writes and reads with majorities, which their clients give up after `timeoutMs`. */
export const putAndGet = (store: Store, addresses: readonly string[], timeoutMs: number): readonly RequestKind[] =>
  (['update', 'read'] as const).map((operation) => pooled(operation, store, addresses, timeoutMs));

/**
 * Takes the addresses in turn, and opens another connection whenever all are busy. With a fixed number of connections,
 * a few requests that hang would block those that the store could serve.
 */
function pooled(
  operation: RequestKind['operation'],
  store: Store,
  addresses: readonly string[],
  timeoutMs: number,
): RequestKind {
  const [read, write] = [wayOf(store.reads, 'quorum'), wayOf(store.writes, 'quorum')];
  const session = { read, write, nextValue: randomValues(VALUE_BYTES), timeoutMs };
  const idle = addresses.map((): Client[] => []);
  let sent = 0;
  return {
    operation,
    async run(request) {
      const turn = sent++ % addresses.length;
      const client = idle[turn]?.pop() ?? clientOf({ store, addresses, session }, turn);
      const failure = await client.run(request);
      idle[turn]?.push(client);
      return failure;
    },
    close() {
      for (const client of idle.flat()) client.close();
    },
  };
}

/**
 * Sends the kinds in turn to random keys, at a fixed rate from now on, however many are in flight. Resolves once all
 * requests have ended, and closes the kinds.
 */
export async function sendTraffic(
  kinds: readonly RequestKind[],
  keys: number,
  ratePerS: number,
  seconds: number,
): Promise<readonly Outcome[]> {
  const send = async (kind: RequestKind, dueMs: number): Promise<Outcome> => {
    const key = keyName(randomInt(keys));
    const failure = await kind.run({ kind: kind.operation, key });
    return { kind, key, dueMs, latencyMs: performance.now() - dueMs, failure };
  };
  const startMs = performance.now();
  const sent: Promise<Outcome>[] = [];
  while (sent.length < ratePerS * seconds) {
    for (const kind of kinds) {
      const dueMs = startMs + (1000 * sent.length) / ratePerS;
      while (performance.now() < dueMs) await pause(1);
      sent.push(send(kind, dueMs));
    }
  }
  const outcomes = await Promise.all(sent);
  for (const kind of kinds) kind.close();
  return outcomes;
}
