import { setTimeout } from 'node:timers/promises';
import { hasCode } from '../../client/client-error.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { StateTable } from '../../storage/devices.ts';
import type { ClusterAddress } from '../cluster-address.ts';
import { say } from '../terminal.ts';
import type { Member } from './member-addresses.ts';
import { copyNode, type NodeCopy, type Transfer } from './node-backup.ts';

/** All copies share one thread and one disk here, and a node spends at most a quarter of its time on its own. */
export const CONCURRENT_NODES_MAX = 4;
/** A node sends one backup at a time. The command waits about ten minutes for its turn. */
const BUSY_RETRIES_MAX = 600;
const BUSY_RETRY_MS = 1000;

/** As {@link copyNode}, once the member has time for it. */
export async function copyMember(
  member: Member,
  address: ClusterAddress,
  state: StateTable,
  transfer: Transfer,
): Promise<NodeCopy> {
  const copy = await whenFree(member, transfer.signal, () => copyNode(address, state, transfer));
  if (copy.identity.node === member.id) return copy;
  throw new FatalError(`${address.node} leads to several nodes, as a load balancer does`);
}

export async function whenFree<T>({ id }: Member, signal: AbortSignal, request: () => Promise<T>): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await request();
    } catch (error) {
      if (!hasCode(error, 'overloaded') || retries === BUSY_RETRIES_MAX) throw error;
      if (retries === 0) say(`waiting for ${id}, which is busy with another backup or overloaded`);
      await setTimeout(BUSY_RETRY_MS, undefined, { signal });
    }
  }
}
