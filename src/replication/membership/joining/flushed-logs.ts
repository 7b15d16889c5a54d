import type { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import type { NodeId } from '../../../core/ids.ts';
import { type RaftId, raftId } from '../../../core/raft/types.ts';
import type { Sequence, Store } from '../../../platform/contracts/ports.ts';

/** A heartbeat of an earlier process may arrive after those of later ones. */
const PROCESSES_KEPT = 4;

interface PeerLog {
  readonly raft: RaftId;
  /** How far each process has flushed the log, by the sequence at which it has opened it. */
  readonly flushed: Map<Sequence, Sequence>;
}

/**
 * How far the peers have flushed their write-ahead logs, by their heartbeats (rule loss-is-noticed). No crash or power
 * cut shortens a log below that. So a node that opens a shorter one runs on a copy that was made while it ran, and
 * that nothing in the folder tells from the original.
 *
 * A log is known by its node's Raft id: a folder that has rejoined has a new one, and owes nothing to the old.
 */
export class FlushedLogs {
  /** Where this node's own log ended at the start. */
  readonly openedAt: Sequence;
  private readonly peers = new Map<NodeId, PeerLog>();

  constructor(
    private readonly store: Pick<Store, 'lastSequence' | 'flushedSequence'>,
    private readonly ownRaftId: () => RaftId | undefined,
  ) {
    this.openedAt = store.lastSequence;
  }

  write(out: ByteWriter): void {
    const raft = this.ownRaftId();
    if (raft !== undefined) out.varint(raft).varint(this.openedAt).varint(this.store.flushedSequence);
  }

  read(body: ByteReader, from: NodeId): void {
    if (body.remaining === 0) return;
    const [raft, openedAt, through] = [raftId(body.varint()), body.varint(), body.varint()];
    const known = this.peers.get(from);
    const log = known?.raft === raft ? known : { raft, flushed: new Map<Sequence, Sequence>() };
    this.peers.set(from, log);
    log.flushed.set(openedAt, Math.max(through, log.flushed.get(openedAt) ?? 0));
    if (log.flushed.size > PROCESSES_KEPT) log.flushed.delete(Math.min(...log.flushed.keys()));
  }

  /** The process that has opened the log at `openedAt` resyncs. Otherwise its next start would count as a copy too. */
  forgetLoss(node: NodeId, raft: RaftId, openedAt: Sequence): void {
    const log = this.peers.get(node);
    if (log?.raft !== raft) return;
    for (const other of log.flushed.keys()) if (other !== openedAt) log.flushed.delete(other);
  }

  /** Whether another process of the node has flushed more than the one that has opened its log at `openedAt`. */
  isBehind(node: NodeId, raft: RaftId, openedAt: Sequence): boolean {
    const log = this.peers.get(node);
    return log?.raft === raft && [...log.flushed].some(([other, through]) => other !== openedAt && through > openedAt);
  }
}
