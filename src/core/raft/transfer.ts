/**
 * Leadership transfer (dissertation 3.10): the leader brings one voter up to date, and then asks it to campaign
 * immediately. Nobody has to wait for an election timeout.
 *
 * Meanwhile the leader rejects proposals, or the voter might never catch up. If it does not lead after an election
 * timeout, the leader aborts the transfer and continues as before.
 */
import type { RaftState } from './raft-state.ts';
import type { RaftId } from './types.ts';

/** Returns whether a transfer is in progress, which may have begun earlier. */
export function transferLeadership(raft: RaftState, to: RaftId): boolean {
  if (raft.role !== 'leader') return false;
  if (raft.transferee === undefined) {
    if (to === raft.id || !raft.configuration.voters.includes(to)) return false;
    raft.transferee = to;
    raft.electionElapsed = 0;
    proceedWithTransfer(raft, to);
  }
  return true;
}

/** Call it whenever the member is heard from: TimeoutNow may be lost, or arrive before the member can campaign. */
export function proceedWithTransfer(raft: RaftState, member: RaftId): void {
  if (raft.transferee !== member || raft.progress.get(member)?.match !== raft.log.lastIndex) return;
  raft.send(member, { kind: 'timeout-now' });
}
