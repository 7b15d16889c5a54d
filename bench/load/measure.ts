/** The load generator. */
import type { Distribution, GeneratorName, Loop } from '../report/bench-report.ts';
import { type Failure, type HttpDialect, randomValues, type Store, type Way, wayOf } from '../stores/store.ts';
import { runAutocannon } from './autocannon-loop.ts';
import { type Client, clientsOf, connectAll, reachable } from './client.ts';
import { closedLoop, type Extent, openLoop } from './loops.ts';
import { type DrawnOperation, type Mix, operationSource } from './operations.ts';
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
  /** Default: autocannon. The sessions send every load that it cannot. */
  readonly generator?: GeneratorName | undefined;
  /** Runs, and is timed, instead of `client.run(operation)`. */
  readonly operate?: (operation: DrawnOperation, client: Pick<Client, 'run'>) => Promise<Failure | undefined>;
  /** Like `operate`, for work that has connections of its own. */
  readonly call?: () => Promise<Failure | undefined>;
}

export const TIMEOUT_MS = 10_000;
/** autocannon decodes each response as UTF-8. For larger random values, that dominates its processor time. */
const AUTOCANNON_VALUE_BYTES_MAX = 512;
const CLOSED: Loop = { kind: 'closed' };

export type Generator = ReturnType<typeof generatorOf>;

/** Sends one load in any number of turns, and keeps its connections between them. */
export function generatorOf(given: Load) {
  const { store, addresses, mix, keys, call, operate = call, timeoutMs = TIMEOUT_MS } = given;
  const { read = wayOf(store.reads, 'quorum'), write = wayOf(store.writes, 'quorum') } = given;
  const dialect = autocannonDialect(given);
  const generator: GeneratorName = dialect === undefined ? 'sessions' : 'autocannon';
  const load = { loop: CLOSED, distribution: mix.distribution, ...given, read, write, generator };
  const source = operationSource(mix, load.distribution, keys, Math.random);
  const session = { read, write, nextValue: randomValues(load.valueBytes), timeoutMs };
  let clients: readonly Client[] = [];
  return {
    load,

    /** A number of requests is always sent in a closed loop. Rejects if it cannot connect; later failures are counted. */
    async run(extent: Extent, recorder = new Recorder()): Promise<Recorder> {
      const { seconds = 0, requests } = extent;
      const loop = requests === undefined ? load.loop : CLOSED;
      if (dialect !== undefined) {
        const members = await reachable({ store, addresses, session });
        await runAutocannon({ ...load, addresses: members, dialect, session }, source, recorder, extent);
        return recorder;
      }
      if (clients.length === 0) clients = clientsOf({ store, addresses, session }, load.connections);
      if (call === undefined) await connectAll(clients, load);
      const senders = operate ? clients.map((one) => ({ run: (next: DrawnOperation) => operate(next, one) })) : clients;
      await recorder.turn((startMs) =>
        loop.kind === 'closed'
          ? closedLoop(senders, source, recorder, extent)
          : openLoop(senders, source, recorder, { ...loop, startMs, lengthMs: 1000 * seconds }, timeoutMs),
      );
      return recorder;
    },

    disconnect(): void {
      for (const client of clients) client.close();
      clients = [];
    },
  };
}

/**
 * Undefined if autocannon is not to send the load. It can send closed loops of independent HTTP requests. It does not
 * verify certificates, so it must not get the token of a secured cluster.
 */
function autocannonDialect(load: Load): HttpDialect | undefined {
  const { generator = 'autocannon', loop = CLOSED, store, addresses, mix, operate, call } = load;
  const isPlain = loop.kind === 'closed' && mix.readModifyWrite === 0 && !operate && !call;
  const isSecured = addresses.some((address) => address.startsWith('https:'));
  const isSmall = load.valueBytes <= AUTOCANNON_VALUE_BYTES_MAX;
  return generator === 'autocannon' && isPlain && isSmall && !isSecured ? store.dialect : undefined;
}

/** Sends a load in a single turn. */
export function measure(load: Load, extent: Extent, recorder?: Recorder): Promise<Recorder> {
  const generator = generatorOf(load);
  return generator.run(extent, recorder).finally(generator.disconnect);
}
