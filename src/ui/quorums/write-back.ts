/** The write of the Quorums view, which must also work while the key has no read quorum. */
import type { EffectiveProperties } from '../../admin/api.ts';
import { getJson, Problem, sendJson } from '../api.ts';
import { draftOf, EMPTY, fieldsOf } from '../keys/draft.ts';
import { type Address, lacksQuorum, readKey, writeAgain } from '../keys/key-client.ts';

/** As {@link writeAgain}. One replica's value may be stale, so it is used only if the usual read fails. */
export async function writeBack(address: Address, query: string, r?: number): Promise<unknown> {
  const { bucket, key } = address;
  try {
    await readKey(bucket, key);
  } catch (error) {
    if (!lacksQuorum(error)) throw error;
    const { conflict } = await getJson<EffectiveProperties>(`/v1/buckets/${encodeURIComponent(bucket)}`);
    if (conflict === 'refuse') throw error;
    if (conflict === 'lww')
      throw new Error(
        `Too few owners respond to read the latest value, and the last write wins in ${bucket}: a stale value could replace a newer one. Choose another bucket.`,
      );
    return writeFromOneReplica(address, query, r);
  }
  return writeAgain(address, query, r);
}

/** A newer value on an unreachable owner stays, as a sibling. */
async function writeFromOneReplica({ bucket, key }: Address, query: string, r?: number): Promise<unknown> {
  const { versions, context } = await readKey(bucket, key, '?r=1');
  const [only] = versions;
  if (versions.length > 1 || only?.type !== undefined) throw new Error('Choose a key with a single plain value.');
  const draft = only === undefined ? { ...EMPTY, value: new Date().toISOString() } : draftOf(only);
  const items = [{ op: 'put', key, ...fieldsOf(draft), ...(r === undefined ? { context } : { r }) }];
  const response = await sendJson('POST', `/v1/batch/${encodeURIComponent(bucket)}?${query}&explain=true`, { items });
  const [{ status, error, explain }] = (await response.json()).items;
  if (status >= 400) throw new Problem(status, error.code, error.detail, { explain, ...error });
  return explain;
}
