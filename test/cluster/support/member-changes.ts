import { expect } from 'vitest';
import type { ClusterChange } from '../../../src/client/admin/cluster-admin.ts';
import type { QuorateClient } from '../../../src/client/quorate-client.ts';
import type { RealCluster } from './real-cluster.ts';

const LOOK_MS = 250;
const IN_PLACE_MS = 120_000;

export const join = (id: string): ClusterChange => ({ kind: 'join', id });
export const leave = (id: string): ClusterChange => ({ kind: 'leave', id });
export const replace = (dead: string, by: string): ClusterChange => ({ kind: 'replace', dead, with: by });

/** Starts nodes that are not members yet, until they wait to be let in. */
export async function launchNewcomers(cluster: RealCluster, ...ids: readonly string[]): Promise<void> {
  await Promise.all(ids.map((id) => cluster.says(cluster.launch(id), new RegExp(`^waiting ${id} `, 'm'))));
}

/** Applies the changes together, and waits until every copy is in place. */
export async function change(operator: QuorateClient, ...changes: readonly ClusterChange[]): Promise<void> {
  for (const one of changes) await operator.stage(one);
  await operator.apply((await operator.plan()).epoch);
  const left = async () => {
    const { transfers } = await operator.transfers();
    const { members } = await operator.cluster();
    return [...transfers, ...members.filter(({ state }) => state !== 'active')];
  };
  await expect.poll(left, { timeout: IN_PLACE_MS, interval: LOOK_MS }).toEqual([]);
}
