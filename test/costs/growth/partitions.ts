/** What a listing of an indexed bucket costs with few partitions, and with many. */
import { INDEX_LIMITS } from '../../../src/features/listings/index/key-indexes.ts';
import { put } from '../../support/requests.ts';
import type { Counts } from './counts.ts';
import { measureRequests, type Outcome } from './measure.ts';
import { padded } from './rows.ts';
import { Scene, TIMEOUT_MS } from './scene.ts';

export const PARTITIONS_COLUMN = 'partitions';
export const PARTITION_COUNTS = [16, 256] as const;

const BUCKET = 'users';
const KEYS = 1000;
const PAGE = 50;
const VALUE = 'v'.repeat(100);

export const INDEXED_ROWS = {
  [`indexed list ${PAGE}`]: (turn: number) => ({ start: padded(PAGE * turn) }),
  'indexed prefix of one key': (turn: number) => ({ prefix: padded(turn) }),
};

export async function countIndexedRows(partitions: number): Promise<ReadonlyMap<string, Counts>> {
  const scene = new Scene(partitions);
  const { cluster } = scene;
  await cluster.start();
  await scene.notice();
  const writes = Array.from({ length: KEYS }, (_, index) => put(padded(index), VALUE, { bucket: BUCKET }));
  await cluster.settle(Promise.all(scene.api(0).keys.writeAll(writes)));
  const list = async (turn: number, bounds: object): Promise<Outcome> => {
    const request = { bucket: BUCKET, limit: PAGE, values: true, timeoutMs: TIMEOUT_MS, ...bounds };
    const { entries, cursor } = await scene.api(turn).keys.list(request);
    return { keys: entries.length, context: cursor };
  };
  for (let turn = 0; turn < scene.coordinators.length * INDEX_LIMITS.listingsMin; turn++)
    await cluster.settle(list(turn, {}));
  await scene.rest();
  const rows = new Map<string, Counts>();
  for (const [name, boundsOf] of Object.entries(INDEXED_ROWS))
    rows.set(name, await measureRequests(scene, (turn) => list(turn, boundsOf(turn))));
  return rows;
}
