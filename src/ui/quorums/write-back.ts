/** The write of the Quorums view, which must also work while the key has no read quorum. */
import type { EffectiveProperties } from '../../admin/api.ts';
import { getJson } from '../api.ts';
import { type Address, lacksQuorum, readKey, type Seen, writeAgain } from '../keys/key-client.ts';

export async function writeBack(address: Address, query: string, r?: number): Promise<unknown> {
  return writeAgain(address, await readForWrite(address), query, r);
}

/**
 * One replica's value may be stale, so it is used only if the usual read fails. A newer value on an unreachable owner
 * then stays, as a sibling.
 */
async function readForWrite({ bucket, key }: Address): Promise<Seen> {
  try {
    return await readKey(bucket, key);
  } catch (error) {
    if (!lacksQuorum(error)) throw error;
    const { conflict } = await getJson<EffectiveProperties>(`/v1/buckets/${encodeURIComponent(bucket)}`);
    if (conflict === 'refuse') throw error;
    if (conflict === 'lww')
      throw new Error(
        `Too few owners respond to read the latest value, and the last write wins in ${bucket}: a stale value could replace a newer one. Choose another bucket.`,
      );
    return readKey(bucket, key, '?r=1');
  }
}
