import type { NodeId } from '../../../core/ids.ts';
import { formatList } from '../../../core/lists.ts';
import type { ClusterConfig } from '../../../platform/config/cluster-config.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';

/** A node that waits for readmission introduces itself again within this time. */
const RECENT_MS = 5000;

interface IntroducedFolder {
  /** It is empty, rather than an older copy. */
  readonly isEmpty: boolean;
  /** Its node has not served as this member before, so it had no folder to lose. */
  readonly isNew: boolean;
}

/** Members that run without their latest data folder, and wait for the metadata group to readmit them. */
export class LostFolders {
  private readonly heard = new Map<NodeId, IntroducedFolder & { readonly atMs: number }>();

  constructor(private readonly clock: Pick<Clock, 'monotonicMs'>) {}

  /** Records that the node has just introduced itself. */
  introduced(node: NodeId, folder: IntroducedFolder): void {
    this.heard.set(node, { ...folder, atMs: this.clock.monotonicMs() });
  }

  /** Also true for a new member: it cannot vote without a folder either. */
  has(node: NodeId): boolean {
    const heard = this.heard.get(node);
    return heard !== undefined && this.clock.monotonicMs() - heard.atMs < RECENT_MS;
  }

  hasLost(node: NodeId): boolean {
    return this.has(node) && this.heard.get(node)?.isNew === false;
  }

  /** `n1 and n2 have empty data folders`. */
  describe(nodes: readonly NodeId[]): string {
    const kind = nodes.every((id) => this.heard.get(id)?.isEmpty === true) ? 'empty' : 'outdated or empty';
    return `${formatList(nodes)} ${nodes.length === 1 ? `has an ${kind} data folder` : `have ${kind} data folders`}`;
  }
}

/** What to do while the metadata group has no leader. `lost`: voters without whose folders there will never be one. */
export function leaderAdvice(
  lost: readonly NodeId[],
  { self, config }: { self: NodeId; config: ClusterConfig },
): string {
  const data = config.nodes.find(({ id }) => id === self)?.data ?? '';
  if (lost.length === 0) return 'Start those of them that are down, and check their network';
  return `If their data is lost for good, stop ${self}, and run \`quorate recover --data ${data}\`. Otherwise give them their data folders back`;
}
