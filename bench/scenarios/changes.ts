import { EventEmitter, once } from 'node:events';
import { QuorateClient } from '../../src/client/quorate-client.ts';
import { DEFAULT_LOAD } from '../command/options.ts';
import type { Side } from '../command/runner.ts';
import { estimateS } from '../command/runner.ts';
import { scenario } from '../command/scenario.ts';
import { ownTarget, type Target } from '../command/target.ts';
import { type Load, measure } from '../load/measure.ts';
import { PUT } from '../load/operations.ts';
import { Recorder } from '../load/recorder.ts';
import { FIGURES, failedOf, figure } from '../report/series.ts';
import { count, NOT_MEASURED, pairedRatioText } from '../report/units.ts';
import { BUCKET } from '../stores/quorate.ts';
import { TIMEOUT } from '../stores/store.ts';
import { whileReading } from './background.ts';

const READERS = [0, 1, 100];
/** Probes use many keys in turn, because a state that is replaced soon may never be sent. */
const PROBES = { mix: PUT, loop: { kind: 'open', ratePerS: 50 }, connections: 32, keys: 1000, valueBytes: 16 } as const;
const LATE_MS_MAX = 5000;

export const addChanges = scenario({
  name: 'changes',
  description: 'measure the delay of change feeds, and their cost to writers',
  defaults: { ...DEFAULT_LOAD, keys: 10_000, repetitions: 5 },
  takesS: (options) => estimateS(options, { sides: 2 * READERS.length - 1 }),
  async measure(runner) {
    const { seconds } = runner.options;
    const target = await runner.open(ownTarget({}));
    await runner.fill(target);
    const sides = READERS.map((readers) => {
      const [calm, busy] = [new Recorder(), new Recorder()];
      const around: Side['around'] = (turn) =>
        withReaders(target, readers, async (probes) => {
          await measure(probes, { seconds }, calm);
          await Promise.all([turn(), measure(probes, { seconds }, busy)]);
        });
      return { target, mix: PUT, workload: `${readers} readers`, delays: [calm, busy], ...(readers > 0 && { around }) };
    });
    // Feeds take too long to open for short turns.
    const series = await runner.run(sides, { turnS: seconds });
    const { rate, p50, p99, serverCpu } = FIGURES;
    const rates = series.map(({ repetitions }) => repetitions.map((round) => round.operationsPerS));
    const rows = series.map((one, i) => {
      const delays = sides[i]?.delays.map((recorder) => recorder.sample()) ?? [];
      const share = i === 0 ? NOT_MEASURED : pairedRatioText(rates[i], rates[0]);
      return [
        ...[`${READERS[i]}`, rate.cell(one), share],
        ...[p50, p99, serverCpu].map(({ cell }) => cell(one)),
        ...delays.flatMap(({ writes }) => [figure(writes?.p50Ms), figure(writes?.p99Ms)]),
        count(delays.reduce((sum, median) => sum + failedOf({ median }), failedOf(one))),
      ];
    });
    const head = [
      ...['readers', 'writes/s', 'of those without readers', 'write p50 ms', 'p99 ms', 'server µs/write'],
      ...['event p50 ms', 'p99 ms', 'event beside the writes p50 ms', 'p99 ms', 'errors'],
    ];
    return { rows: [head, ...rows] };
  },
});

/** Follows the bucket during `work`. Each probe is a write that lasts until one of the readers has its event. */
async function withReaders(target: Target, readers: number, work: (probes: Load) => Promise<void>): Promise<void> {
  const addresses = target.addresses();
  const [events, end] = [new EventEmitter().setMaxListeners(0), new AbortController()];
  const follow = async (): Promise<void> => {
    for await (const event of new QuorateClient(addresses).changes(BUCKET, { signal: end.signal })) {
      events.emit('open');
      if (event.kind === 'change') events.emit(event.key);
    }
  };
  let written = 0;
  const operate: Load['operate'] = async ({ kind }, client) => {
    const key = `probe-${written++ % PROBES.keys}`;
    const event = once(events, key, { signal: AbortSignal.timeout(LATE_MS_MAX) }).catch(() => undefined);
    return (await client.run({ kind, key })) ?? ((await event) ? undefined : TIMEOUT);
  };
  const feeds = Array.from(
    { length: readers - 1 },
    (_, i) => `${addresses[i % addresses.length]}/v1/changes/${BUCKET}`,
  );
  const probes = { ...PROBES, store: target.store, addresses, operate };
  await Promise.race([once(events, 'open'), follow()]);
  await whileReading(feeds, () => work(probes)).finally(() => end.abort());
}
