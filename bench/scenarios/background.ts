/** Load beside the measured one. It runs in a worker, so that it does not delay the measured responses. */
import { once } from 'node:events';
import { get } from 'node:http';
import { parentPort, Worker, workerData } from 'node:worker_threads';
import { type Load, measure } from '../load/measure.ts';
import { PUT } from '../load/operations.ts';
import type { Sample } from '../report/bench-report.ts';
import { quorate } from '../stores/quorate.ts';

type Writes = Omit<Load, 'store' | 'mix'> & { readonly seconds: number };
type Job = { readonly writes?: Writes; readonly feeds?: readonly string[] };

const start = (job: Job): Worker => new Worker(new URL(import.meta.url), { workerData: job });

export const flood = async (writes: Writes): Promise<Sample> => (await once(start({ writes }), 'message'))[0];

/** Reads the feeds at these URLs during `work`, and discards their events. */
export async function whileReading<T>(feeds: readonly string[], work: () => Promise<T>): Promise<T> {
  const worker = start({ feeds });
  await once(worker, 'message');
  return work().finally(() => worker.terminate());
}

if (parentPort !== null) {
  const { writes, feeds = [] }: Job = workerData;
  for (const url of feeds) {
    const [response] = await once(get(url, { agent: false }), 'response');
    if (response.statusCode !== 200) throw new Error(`no feed: status ${response.statusCode}`);
    response.on('error', () => {}).resume();
  }
  parentPort.postMessage(writes && (await measure({ ...writes, store: quorate(3), mix: PUT }, writes)).sample());
}
