import type { RecordableHistogram } from 'node:perf_hooks';
import type { Distribution, Loop, Sample, Series, TimelinePoint } from '../report/bench-report.ts';
import { randomValues, type Store, type Way } from '../stores/store.ts';
import { connectClients } from './client.ts';
import { closedLoop, openLoop } from './loops.ts';
import { isPlain, type Mix, operationSource } from './operations.ts';
import { percentileCurve, type Recorder, recorderOf, type WindowListeners, watchWindow } from './recorder.ts';

export interface Workload {
  readonly mix: Mix;
  readonly read: Way;
  readonly write: Way;
  readonly loop: Loop;
  readonly connections: number;
  /** That were written before, see `fill`. */
  readonly keys: number;
  readonly valueBytes: number;
  readonly distribution: Distribution;
}

export interface MeasureOptions extends Workload, WindowListeners {
  readonly store: Store;
  /** Of its members: connections are spread over all of them. */
  readonly addresses: readonly string[];
  readonly seconds: number;
  readonly warmupS: number;
  /** Each request's deadline. */
  readonly timeoutMs?: number;
  /** How long a request of an open loop waits for a free connection at most. Left out: for its deadline. */
  readonly giveUpMs?: number;
  /**
   * What sends the requests of a closed loop. Our own sessions draw each operation when it is sent. autocannon, the
   * reference that others can repeat a figure with, sends requests that were drawn before and takes more processor time
   * for each; it drives HTTP and workloads of plain reads and updates only.
   */
  readonly generator?: 'sessions' | 'autocannon';
  readonly random?: () => number;
}

export interface Measured {
  readonly sample: Omit<Sample, 'serverCpuUs'>;
  readonly percentiles: Series['percentiles'];
  readonly timeline: readonly TimelinePoint[];
  /** In microseconds: to be added to those of other repetitions. */
  readonly latencies: RecordableHistogram;
}

export const TIMEOUT_MS = 10_000;

/** How much later than asked for a load may begin on a busy machine. */
const LATE_S = 60;

/**
 * Drives one workload against one store, and says what came of it. Rejects when there is no connection at the start;
 * later failures are counted.
 */
export async function measure(options: MeasureOptions): Promise<Measured> {
  const { store, addresses, mix, loop, connections, keys, valueBytes, seconds, warmupS } = options;
  const { read, write, timeoutMs = TIMEOUT_MS, random = Math.random } = options;
  const { giveUpMs = timeoutMs } = options;
  const source = operationSource(mix, options.distribution, keys, random);
  const session = { read, write, nextValue: randomValues(valueBytes), timeoutMs };
  if (options.generator === 'autocannon') {
    const { dialect } = store;
    if (dialect === undefined || loop.kind === 'open' || !isPlain(mix)) {
      throw new Error(`autocannon cannot drive ${mix.name} of ${store.name} in this way`);
    }
    // autocannon does not come with Quorate.
    const { startAutocannon } = await import('./autocannon-loop.ts');
    const secondsMax = 2 * (warmupS + seconds) + LATE_S;
    const record = await startAutocannon(options, dialect, session, source, secondsMax);
    return watched(options, (recorder, _startMs, endMs) => record(recorder, endMs));
  }
  const clients = await connectClients({ store, addresses, session }, connections);
  try {
    return await watched(options, (recorder, startMs, endMs) =>
      loop.kind === 'closed'
        ? closedLoop(clients, source, recorder, endMs)
        : openLoop(clients, source, recorder, { startMs, endMs, ratePerS: loop.ratePerS }, giveUpMs),
    );
  } finally {
    for (const client of clients) client.close();
  }
}

/** Runs the load from now on, and records what comes after the warm-up. */
async function watched(
  options: MeasureOptions,
  load: (recorder: Recorder, startMs: number, endMs: number) => Promise<void>,
): Promise<Measured> {
  const nowMs = performance.now();
  const startMs = nowMs + options.warmupS * 1000;
  const window = { startMs, endMs: startMs + options.seconds * 1000 };
  const recorder = recorderOf(window);
  const [cpuUs] = await Promise.all([watchWindow(window, recorder, options), load(recorder, nowMs, window.endMs)]);
  const { latencies } = recorder;
  const sample = recorder.sample(cpuUs);
  return { sample, percentiles: percentileCurve(latencies), timeline: recorder.timeline(), latencies };
}
