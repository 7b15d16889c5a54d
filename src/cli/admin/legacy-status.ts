/** Fallbacks for nodes before 0.3.0, which lack some routes. This file can go when `status` no longer supports them. */

import type { ClusterView, Transfer } from '../../admin/api.ts';
import type { HealthView } from '../../admin/health/health.ts';
import { undefinedOn } from '../../client/client-error.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';

export type Verdict = Pick<HealthView, 'status' | 'summary'>;

export const transfersOf = async (client: QuorateClient): Promise<readonly Transfer[]> =>
  (await undefinedOn('not-supported', client.transfers()))?.transfers ?? [];

export const healthOf = (client: QuorateClient) => undefinedOn('not-found', client.health());

export function legacyVerdict({ members, problems = [] }: ClusterView): Verdict {
  const unreachable = members.filter(({ state, seenAs }) => state !== 'down' && state !== 'waiting' && seenAs !== 'up');
  const found = problems.length > 0 ? problems : unreachable.map(({ id, seenAs }) => `${id} is seen as ${seenAs}`);
  return found.length === 0
    ? { status: 'ok', summary: 'All members are up.' }
    : { status: 'degraded', summary: `${found.join('; ')}.` };
}
