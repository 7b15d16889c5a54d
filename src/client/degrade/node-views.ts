import type { ClusterView } from '../../admin/api.ts';
import { memoized } from '../../core/memoized.ts';
import { getInBackground } from '../http/get-in-background.ts';
import { SILENCE_MS } from '../requests/attempt.ts';
import type { HttpNode } from '../requests/http-node.ts';
import { documentOf } from '../requests/response.ts';
import { hasLocalQuorums } from '../routing/zones.ts';

/** What one node sees of the cluster. */
export interface Reach {
  readonly epoch: number;
  /** The members whose heartbeats it gets, including itself. */
  readonly up: readonly string[];
  /** The members in its zone. */
  readonly near: readonly string[];
  /** Whether every member owns every key. */
  readonly areAllOwners: boolean;
  readonly hasLocalQuorums: boolean;
}

/** `absent`: the node is down, hangs or responds with a 5xx. `hidden`: it withholds its view, as a proxy may. */
export type NodeView = Reach | 'absent' | 'hidden';

/** An older view is fetched again in the background. */
const FRESH_MS = 250;
/** An older view is not used. With the nodes' heartbeats, a majority's return so shows within two seconds. */
const TRUSTED_MS = 1000;
/** A request to a node that hangs stays open for this long: its response is the first sign of that node's return. */
const TIMEOUT_MS = 10_000;

interface Entry {
  view: NodeView;
  seenMs: number;
  /** While a request is in flight. Resolves when it ends, or when its node is found to hang. */
  fetching: Promise<void> | undefined;
}

/** The recent views of nodes. They are fetched only while calls ask for them. */
export class NodeViews {
  private readonly entries = new Map<string, Entry>();

  constructor(private readonly nodeAt: (url: string) => HttpNode) {}

  /** Never rejects. It does not keep the process alive. */
  async at(url: string): Promise<NodeView> {
    const unknown = (): Entry => ({ view: 'absent', seenMs: Number.NEGATIVE_INFINITY, fetching: undefined });
    const entry = memoized(this.entries, url, unknown);
    const ageMs = performance.now() - entry.seenMs;
    if (ageMs > FRESH_MS) entry.fetching ??= fetchInto(entry, this.nodeAt(url), ageMs <= TRUSTED_MS);
    if (ageMs > TRUSTED_MS) await entry.fetching;
    return entry.view;
  }
}

/** `isTrusted`: the entry's view is recent. If its node was absent, it then stays so until it responds. */
function fetchInto(entry: Entry, node: HttpNode, isTrusted: boolean): Promise<void> {
  return new Promise((resolve) => {
    const record = (view: NodeView): void => {
      unwatch();
      entry.view = view;
      entry.seenMs = performance.now();
      resolve();
    };
    const unwatch = node.probe.watch(
      SILENCE_MS,
      () => 0,
      () => record('absent'),
    );
    if (isTrusted && entry.view === 'absent') record('absent');
    void viewOf(node).then((view) => {
      entry.fetching = undefined;
      record(view);
    });
  });
}

/** Never rejects. */
async function viewOf({ url, connections, probe }: HttpNode): Promise<NodeView> {
  const received = await getInBackground(connections, '/v1/cluster', TIMEOUT_MS, probe).catch(() => undefined);
  if (received === undefined) return 'absent';
  const response = { ...received, url, isWrite: false };
  try {
    const cluster = documentOf<ClusterView>(response, 'epoch', 'members');
    const own = cluster.members.find(({ id }) => id === response.headers.get('quorate-node'));
    return {
      epoch: cluster.epoch,
      up: cluster.members.filter(({ seenAs, state }) => seenAs === 'up' && state !== 'waiting').map(({ id }) => id),
      near: cluster.members.filter(({ zone }) => zone === own?.zone).map(({ id }) => id),
      areAllOwners: cluster.members.length <= cluster.n,
      hasLocalQuorums: hasLocalQuorums(cluster),
    };
  } catch {
    return response.status >= 500 ? 'absent' : 'hidden';
  }
}
