/** The load generator. */
import type { Distribution, Loop, Sample } from '../report/bench-report.ts';
import { type Failure, randomValues, type Store, type Way, wayOf } from '../stores/store.ts';
import { type Client, clientsOf, connectAll } from './client.ts';
import { closedLoop, type Extent, openLoop } from './loops.ts';
import { type DrawnOperation, isPlain, type Mix, operationSource } from './operations.ts';
import { Recorder } from './recorder.ts';

export interface Load {
  readonly store: Store;
  /** Connections are spread over all of them. */
  readonly addresses: readonly string[];
  readonly mix: Mix;
  readonly connections: number;
  /** The number of keys that `fill` has written. */
  readonly keys: number;
  readonly valueBytes: number;
  readonly read?: Way;
  readonly write?: Way;
  readonly loop?: Loop;
  readonly distribution?: Distribution;
  /** Each request's deadline. */
  readonly timeoutMs?: number;
  /** How long a request of an open loop waits for a free connection. Default: until its deadline. */
  readonly giveUpMs?: number;
  /** The pause of a closed loop's client after each response. */
  readonly thinkMs?: number;
  /** autocannon draws its requests beforehand, so it sends only plain reads and updates over HTTP, in closed loops. */
  readonly generator?: 'sessions' | 'autocannon' | undefined;
  /** Runs, and is timed, instead of `client.run(operation)`. */
  readonly operate?: (operation: DrawnOperation, client: Pick<Client, 'run'>) => Promise<Failure | undefined>;
  /** Like `operate`, for work that has connections of its own. */
  readonly call?: () => Promise<Failure | undefined>;
}

export const TIMEOUT_MS = 10_000;
const CLOSED: Loop = { kind: 'closed' };

export type Generator = ReturnType<typeof generatorOf>;

/** Sends one load in any number of turns, and keeps its connections between them. */
export function generatorOf(given: Load) {
  const { store, addresses, mix, keys, call, operate = call, timeoutMs = TIMEOUT_MS, giveUpMs = timeoutMs } = given;
  const { read = wayOf(store.reads, 'quorum'), write = wayOf(store.writes, 'quorum') } = given;
  const load = { loop: CLOSED, distribution: mix.distribution, ...given, read, write };
  const source = operationSource(mix, load.distribution, keys, Math.random);
  const session = { read, write, nextValue: randomValues(load.valueBytes), timeoutMs };
  const autocannonDialect = load.generator === 'autocannon' && isPlain(mix) ? store.dialect : undefined;
  let clients: readonly Client[] = [];
  return {
    load,

    /** A number of requests is always sent in a closed loop. Rejects if it cannot connect; later failures are counted. */
    async run(extent: Extent, recorder = new Recorder()): Promise<Recorder> {
      const { seconds = 0, requests } = extent;
      const loop = requests === undefined ? load.loop : CLOSED;
      if (autocannonDialect !== undefined && loop.kind === 'closed' && requests === undefined) {
        // autocannon does not come with Quorate.
        const { runAutocannon } = await import('./autocannon-loop.ts');
        await runAutocannon(load, autocannonDialect, session, source, recorder, seconds);
        return recorder;
      }
      if (clients.length === 0) clients = clientsOf({ store, addresses, session }, load.connections);
      if (call === undefined) await connectAll(clients, load);
      const senders = operate ? clients.map((one) => ({ run: (next: DrawnOperation) => operate(next, one) })) : clients;
      await recorder.turn((startMs) =>
        loop.kind === 'closed'
          ? closedLoop(senders, source, recorder, extent, load.thinkMs)
          : openLoop(senders, source, recorder, { ...loop, startMs, lengthMs: 1000 * seconds }, giveUpMs),
      );
      return recorder;
    },

    disconnect(): void {
      for (const client of clients) client.close();
      clients = [];
    },
  };
}

/** Sends a load in a single turn. */
export function measure(load: Load, extent: Extent, recorder?: Recorder): Promise<Recorder> {
  const generator = generatorOf(load);
  return generator.run(extent, recorder).finally(generator.disconnect);
}

/** Sends a load in a closed loop until `work` has ended. */
export async function measureDuring<T>(load: Load, work: () => Promise<T>): Promise<readonly [Sample, T]> {
  const end = new AbortController();
  const [found, result] = await Promise.all([measure(load, { signal: end.signal }), work().finally(() => end.abort())]);
  return [found.sample(), result];
}
