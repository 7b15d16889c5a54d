import type { NodeId } from '../../../core/ids.ts';
import type { Clock, Logger } from '../../../platform/contracts/ports.ts';
import type { Peers } from '../peers.ts';
import type { IntroductionReply } from './introduction.ts';

/** How long the nodes of cluster.yaml may fail to take this node in before guests are asked. */
export const GUEST_GRACE_MS = 20_000;

export interface GuestSearchDeps {
  readonly peers: Pick<Peers, 'ids' | 'guests'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly mustJoin?: boolean | undefined;
}

/**
 * Decides when a node with an empty data folder asks its {@link Peers.guests} for its cluster.
 *
 * If the nodes of cluster.yaml are silent, they may all have left the cluster, and only guests can readmit this node.
 * But they may also be founders of a new cluster that have not started yet, while the guests belong to an old one of
 * the same name. So they get time to start, and one reply that a node is new settles the question.
 */
export class GuestSearch {
  private silentSinceMs: number;
  private hasMetNewNode = false;
  private hasWarned = false;

  constructor(private readonly deps: GuestSearchDeps) {
    this.silentSinceMs = deps.clock.monotonicMs();
  }

  /** The guests to ask, given the latest replies of the nodes that cluster.yaml leads to. */
  guestsToAsk(replies: readonly (IntroductionReply | undefined)[]): readonly NodeId[] {
    const { peers, clock, logger, mustJoin } = this.deps;
    const { ids, guests } = peers;
    if (mustJoin) return guests;
    const nowMs = clock.monotonicMs();
    // A former member that has not learned of its removal replies `unsure` for ever, which is as good as silence.
    if (replies.some((reply) => reply !== undefined && reply.kind !== 'unsure')) this.silentSinceMs = nowMs;
    this.hasMetNewNode ||= replies.some((reply) => reply?.kind === 'new');
    if (this.hasMetNewNode || nowMs - this.silentSinceMs < GUEST_GRACE_MS || guests.length === 0) return [];
    if (!this.hasWarned)
      logger.warn(
        { listed: ids, connected: guests },
        'an empty data folder: no node of the configuration answers for a cluster, so this node asks those that have connected to it, and joins their cluster if it is a member',
      );
    this.hasWarned = true;
    return guests;
  }
}
