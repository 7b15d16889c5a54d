/** Load beside the measured one. It runs in a worker, so that it does not delay the measured responses. */
import { once } from 'node:events';
import { get } from 'node:http';
import { type MessagePort, parentPort, Worker, workerData } from 'node:worker_threads';
import { type GreedyOptions, greedyLoad } from '../load/greedy.ts';
import { generatorOf } from '../load/measure.ts';
import type { Sample } from '../report/bench-report.ts';
import { ETCD } from '../stores/etcd.ts';
import { quorate } from '../stores/quorate.ts';

type Greedy = GreedyOptions & { readonly isEtcd: boolean };
type Job = { readonly greedy?: Greedy; readonly feeds?: readonly string[] };

const start = (job: Job): Worker => new Worker(new URL(import.meta.url), { workerData: job });

/** Reads the feeds at these URLs during `work`, and discards their events. */
export async function whileReading<T>(feeds: readonly string[], work: () => Promise<T>): Promise<T> {
  const worker = start({ feeds });
  await once(worker, 'message');
  return work().finally(() => worker.terminate());
}

/** Runs a greedy client during `work`, which begins once that client has connected. Returns its figures. */
export async function whileGreedy(greedy: Greedy, work: () => Promise<void>): Promise<Sample> {
  const worker = start({ greedy });
  try {
    await once(worker, 'message');
    const [[sample]] = await Promise.all([once(worker, 'message'), work().then(() => worker.postMessage('stop'))]);
    return sample;
  } finally {
    await worker.terminate();
  }
}

async function sendUntilStopped({ isEtcd, ...options }: Greedy, parent: MessagePort): Promise<Sample> {
  const generator = generatorOf(greedyLoad(isEtcd ? ETCD : quorate(3), options));
  const stop = new AbortController();
  parent.once('message', () => stop.abort());
  await generator.run({ requests: 0 });
  parent.postMessage('connected');
  return (await generator.run({ signal: stop.signal })).sample();
}

if (parentPort !== null) {
  const { greedy, feeds = [] }: Job = workerData;
  for (const url of feeds) {
    const [response] = await once(get(url, { agent: false }), 'response');
    if (response.statusCode !== 200) throw new Error(`no feed: status ${response.statusCode}`);
    response.on('error', () => {}).resume();
  }
  parentPort.postMessage(greedy && (await sendUntilStopped(greedy, parentPort)));
}
