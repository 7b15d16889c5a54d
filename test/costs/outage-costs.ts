/** Counts what requests cost early and late in an outage. `docs/inside/dropping-data.md` explains the method. */

import type { Operation } from '../../src/core/crdt/operation.ts';
import { nodeId } from '../../src/core/ids.ts';
import type { KeyApi, WriteRequest } from '../../src/replication/coordinator/api.ts';
import { add, increment } from '../support/crdts.ts';
import { configOf } from '../support/in-process-cluster.ts';
import { get, put, remove } from '../support/requests.ts';
import { MeteredCluster } from './metered-cluster.ts';

/** The total of all nodes. */
export interface OutageCost {
  /** For the average request, with all background work. */
  readonly loggedBytes: number;
  readonly sentBytes: number;
  /** At the end: objects, hints and index entries. */
  readonly records: number;
  /** The most in {@link SAMPLES} counts. The deltas of a hint pile up and are merged, so one count depends on its moment. */
  readonly recordsMax: number;
}

export interface OutageCosts {
  readonly healthy: OutageCost;
  /** Of the requests that follow the first {@link BEFORE_EARLY} of the outage. */
  readonly early: OutageCost;
  /** Of the second half of the outage. */
  readonly late: OutageCost;
}

type Send = (keys: KeyApi, index: number) => Promise<unknown>;

const BEFORE_EARLY = 1000;
const SAMPLES = 10;
const WINDOW = 2000;
/** One request for each millisecond. */
const ROUND = 20;
const ROUND_MS = 20;
const REST_MS = 6000;
/** So few that the writes of all keys interleave in their clocks. */
const PARTITIONS = 8;
const HOT_KEYS = 16;
const MANY_KEYS = 250;
const VALUE = '0123456789';
const TTL_MS = 500;

const hot = (index: number): string => `k${index % HOT_KEYS}`;
const many = (index: number): string => `k${index % MANY_KEYS}`;
const fresh = (index: number): string => `k${index}`;

function puts(keyOf: typeof hot, more: (index: number) => Partial<WriteRequest> = () => ({})): Send {
  return (keys, index) => keys.write(put(keyOf(index), VALUE, more(index)));
}

const operate = (operation: Operation): Partial<WriteRequest> => ({ change: { kind: 'operate', operation } });
const field = (index: number): string => `f${Math.floor(index / HOT_KEYS) % 60}`;

export const OUTAGE_KINDS: Readonly<Record<string, Send>> = {
  'PUT, hot keys': puts(hot),
  'PUT, many keys': puts(many),
  'keyed PUT, hot keys': puts(hot, (index) => ({ idempotencyKey: fresh(index) })),
  'PUT and GET, hot keys': (keys, index) => (index % 3 === 0 ? keys.get(get(hot(index))) : puts(hot)(keys, index)),
  'lww PUT, hot keys': puts(hot, () => ({ bucket: 'lww' })),
  'linearizable PUT, many keys': puts(many, () => ({ bucket: 'refuse' })),
  'increment in a map, hot keys': puts(hot, (index) => operate({ type: 'map', steps: [increment(1, field(index))] })),
  'add to a set, hot keys': puts(hot, (index) => operate({ type: 'set', steps: [add(field(index))] })),
  'keyed increment, hot keys': puts(hot, (index) => ({
    ...operate({ type: 'counter', steps: [increment(1)] }),
    idempotencyKey: fresh(index),
  })),
  'PUT, expiring keys': puts(fresh, () => ({ ttlMs: TTL_MS })),
  'lww PUT, expiring keys': puts(fresh, () => ({ bucket: 'lww', ttlMs: TTL_MS })),
  'DELETE, missing keys': (keys, index) => keys.write(remove(fresh(index))),
  'GET, missing keys': (keys, index) => keys.get(get(fresh(index))),
  'linearizable GET, missing keys': (keys, index) => keys.get(get(fresh(index), { bucket: 'refuse' })),
};

/** The last node is down for `requests`, which go to the others in turn. Errors: those of any request. */
export async function countOutageCosts(nodes: number, send: Send, requests: number): Promise<OutageCosts> {
  const cluster = new MeteredCluster(configOf(nodes, 3, PARTITIONS, nodes));
  await cluster.start();
  await cluster.pass(REST_MS);
  const receivers = [...cluster.nodes.values()].slice(0, -1).map(({ api }) => api);
  for (const conflict of ['lww', 'refuse'] as const)
    await cluster.settle(cluster.node(nodeId('n1')).api.putBucket(conflict, { conflict }, 5000));
  await cluster.pass(REST_MS);
  let sent = 0;
  const sendNext = (): Promise<unknown>[] => {
    const index = sent++;
    // Each hot key is written through every receiver.
    const receiver = receivers[(index + Math.floor(index / HOT_KEYS)) % receivers.length];
    return receiver === undefined ? [] : [send(receiver.keys, index)];
  };
  const costOf = async (count: number): Promise<OutageCost> => {
    const roundsPerSample = Math.ceil(count / ROUND / SAMPLES);
    let recordsMax = 0;
    const { traffic, loggedBytes } = await cluster.meter(async () => {
      for (let left = count; left > 0; left -= ROUND) {
        const round = Promise.all(Array.from({ length: ROUND }, sendNext).flat());
        await cluster.settle(Promise.all([round, cluster.sleep(ROUND_MS)]));
        if ((Math.ceil(left / ROUND) - 1) % roundsPerSample === 0) recordsMax = Math.max(recordsMax, cluster.records);
      }
    });
    const sentBytes = [...traffic.values()].reduce((sum, { bytes }) => sum + bytes, 0);
    return { loggedBytes: loggedBytes / count, sentBytes: sentBytes / count, records: cluster.records, recordsMax };
  };
  // Until each key has as many receipts as it keeps.
  await costOf(8 * MANY_KEYS);
  const healthy = await costOf(WINDOW);
  cluster.crash(nodeId(`n${nodes}`));
  await cluster.pass(REST_MS);
  await costOf(BEFORE_EARLY);
  const early = await costOf(WINDOW);
  await costOf(requests / 2 - BEFORE_EARLY - WINDOW);
  return { healthy, early, late: await costOf(requests / 2) };
}
