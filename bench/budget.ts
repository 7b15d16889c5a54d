/**
 * What each step of a write costs, in an ordinary bucket and in one that refuses conflicts: bytes allocated in the
 * heap, messages between nodes, their bytes, and flushes. One write at a time, in a cluster within this process whose
 * clock, disks and network are in memory.
 *
 * In a clone: `node dist/bench/budget.js [writes]`, by default 2000 of each kind.
 */

import { getHeapStatistics } from 'node:v8';
import type { NodeId } from '../src/core/ids.ts';
import { InProcessCluster } from '../test/support/in-process-cluster.ts';
import { isNotice, requestMethod } from '../test/support/messages.ts';
import { METHOD } from '../test/support/methods.ts';
import { put } from '../test/support/requests.ts';
import { formatTable } from './report/table.ts';
import { count, digits } from './report/units.ts';
import { median } from './statistics.ts';

/** What is counted, in the order of the columns. */
type Cost = readonly [allocated: number, messages: number, bytes: number, flushes: number];

const NOTHING: Cost = [0, 0, 0, 0];
const VALUE = 'x'.repeat(100);
/** Each is overwritten again and again, so that its versions remember as many writes as they can. */
const KEYS = 50;
/** Until the owners that were not waited for have answered as well. */
const REST_MS = 5;

/** The step that ends when a coordinator sends this request, and the one that ends with an answer to it. */
const STEPS: ReadonlyMap<number, readonly [asking: string, answering: string]> = new Map([
  [METHOD.summary, ['ask what the write replaces', 'another owner sends its summary']],
  [METHOD.replicate, ['store the write, and send it', 'another owner stores it']],
  [METHOD.promise, ['ask for promises', 'another owner promises']],
  [METHOD.accept, ['judge the write, store the version, and send it', 'another owner accepts it']],
]);
const ANSWER = 'answer the client';
const REST = 'hear the other owners';
/** Heartbeats, and whatever else is no part of a write. */
const OTHERS = 'others';

/** Divides all that happens among the steps of one write: each has what has happened since the step before it. */
class Steps {
  private costs = new Map<string, Cost>();
  private heap = 0;
  private flushes = 0;
  private readonly asked = new Map<NodeId, string>();

  constructor(private readonly cluster: InProcessCluster) {
    cluster.loses = (from, to, message) => {
      const heap = heapBytes();
      const [asking, answering] = STEPS.get(requestMethod(message) ?? -1) ?? [];
      if (answering !== undefined) this.asked.set(to, answering);
      const step = isNotice(message) ? OTHERS : (asking ?? this.asked.get(from) ?? OTHERS);
      this.end(step, heap, message.length);
      return false;
    };
  }

  begin(): void {
    this.costs = new Map();
    this.asked.clear();
    this.next();
  }

  end(step: string, heap = heapBytes(), messageBytes?: number): void {
    const [allocated, messages, bytes, flushes] = this.costs.get(step) ?? NOTHING;
    const isSent = messageBytes !== undefined;
    this.costs.set(step, [
      allocated + heap - this.heap - READING_BYTES,
      messages + (isSent ? 1 : 0),
      bytes + (messageBytes ?? 0),
      flushes + this.allFlushes - this.flushes,
    ]);
    this.next();
  }

  get found(): ReadonlyMap<string, Cost> {
    return this.costs;
  }

  private next(): void {
    this.flushes = this.allFlushes;
    this.heap = heapBytes();
  }

  private get allFlushes(): number {
    return this.cluster.ids.reduce((sum, id) => sum + this.cluster.store(id).stats().flushes, 0);
  }
}

const heapBytes = (): number => getHeapStatistics().used_heap_size;
/** To look takes some of the heap, too. */
const READING_BYTES = median(
  Array.from({ length: 1000 }, () => {
    const before = heapBytes();
    return heapBytes() - before;
  }),
);

/** The medians of the second half of the writes: before, code is still compiled. */
async function budgetOf(cluster: InProcessCluster, steps: Steps, bucket: string, creates: boolean, writes: number) {
  const [coordinator] = cluster.node('n1').membership.view?.state.members ?? [];
  if (coordinator === undefined) throw new Error('the cluster has no members');
  const { keys } = cluster.node(coordinator.id).api;
  const found: ReadonlyMap<string, Cost>[] = [];
  for (let i = 0; i < writes; i++) {
    const request = put(creates ? `new ${i}` : `key ${i % KEYS}`, VALUE, { bucket });
    steps.begin();
    await cluster.settle(keys.write(request));
    steps.end(ANSWER);
    await cluster.pass(REST_MS);
    steps.end(REST);
    if (i >= writes / 2) found.push(steps.found);
  }
  const names = [...new Set(found.flatMap((one) => [...one.keys()]))].filter((name) => name !== OTHERS);
  const costs = names.map((name) => NOTHING.map((_, i) => median(found.map((one) => one.get(name)?.[i] ?? 0))));
  return [
    ...names.map((name, i) => [name, costs[i] ?? []] as const),
    ['all', NOTHING.map((_, i) => sum(costs, i))],
  ] as const;
}

const sum = (costs: readonly (readonly number[])[], i: number): number =>
  costs.reduce((total, cost) => total + (cost[i] ?? 0), 0);

const writes = Number(process.argv[2] ?? 2000);
if (!Number.isInteger(writes) || writes < 2)
  throw new Error(`writes: expected a whole number from 2 on, got ${process.argv[2]}`);
const cluster = new InProcessCluster({ partitions: 1 });
await cluster.start();
await cluster.settle(cluster.node('n1').api.putBucket('agreed', { conflict: 'refuse' }, 2000));
await cluster.pass(1000);
const steps = new Steps(cluster);
const rows = [['write', 'step', 'allocated', 'messages', 'bytes', 'flushes']];
for (const creates of [false, true])
  for (const bucket of ['ordinary', 'agreed'])
    for (const [step, cost] of await budgetOf(cluster, steps, bucket, creates, writes)) {
      const [allocated = 0, ...others] = cost;
      rows.push([`${creates ? 'create' : 'overwrite'}, ${bucket}`, step, count(allocated), ...others.map(digits)]);
    }
process.stdout.write(formatTable({ rows, words: 2 }));
