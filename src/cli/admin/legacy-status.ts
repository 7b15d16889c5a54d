/** Fallbacks for nodes before 0.3.0, which lack some routes. This file can go when `status` no longer supports them. */
import type { ClusterView, Transfer } from '../../admin/api.ts';
import type { HealthView } from '../../admin/health/health.ts';
import { ClientError } from '../../client/client-error.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';

export type Verdict = Pick<HealthView, 'status' | 'summary'>;

export async function transfersOf(client: QuorateClient): Promise<readonly Transfer[]> {
  try {
    return (await client.transfers()).transfers;
  } catch (error) {
    if (error instanceof ClientError && error.code === 'not-supported') return [];
    throw error;
  }
}

export async function healthOf(client: QuorateClient): Promise<HealthView | undefined> {
  try {
    return await client.health();
  } catch (error) {
    if (error instanceof ClientError && error.code === 'not-found') return undefined;
    throw error;
  }
}

export function legacyVerdict({ members, problems = [] }: ClusterView): Verdict {
  const unreachable = members.filter(({ state, seenAs }) => state !== 'down' && state !== 'waiting' && seenAs !== 'up');
  const found = problems.length > 0 ? problems : unreachable.map(({ id, seenAs }) => `${id} is seen as ${seenAs}`);
  return found.length === 0
    ? { status: 'ok', summary: 'All members are up.' }
    : { status: 'degraded', summary: `${found.join('; ')}.` };
}
