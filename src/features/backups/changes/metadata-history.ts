/**
 * A recording has a node's metadata whole only at its beginning, and then their changes. So it grows with the changes of
 * buckets and tokens, and not with their number too. Changes are stored data, like the cluster state itself.
 */
import type { AccessToken } from '../../../core/cluster/access.ts';
import type { BucketRecord } from '../../../core/cluster/bucket-properties.ts';
import type { ClusterState } from '../../../core/cluster/cluster-state.ts';
import type { Partition } from '../../../core/ids.ts';
import { pack, unpack } from '../../../platform/encoding/message-pack.ts';
import { type BackupMetadata, decodeMetadata, encodeMetadata } from '../backup-stream.ts';

/** What a recording says of its node, beside the store's changes. */
export type NodeMetadata = Pick<BackupMetadata, 'appliedIndex' | 'state' | 'catchingUp'>;

/** A restore makes the secret, the proposals and the retirements anew. */
const APART = ['secret', 'proposals', 'retirements', 'buckets', 'access'] as const;
type Fields = Partial<Omit<ClusterState, (typeof APART)[number]>>;

/** Null removes an entry. */
type Entries<Value> = readonly (readonly [string, Value | null])[];

interface MetadataChange {
  readonly appliedIndex: number;
  readonly catchingUp: readonly Partition[];
  readonly fields: Fields;
  readonly buckets: Entries<BucketRecord>;
  readonly tokens: Entries<AccessToken>;
  readonly isClosed: boolean;
}

/** As a backup of one instant has them. */
export function backupMetadataOf({ appliedIndex, state, catchingUp }: NodeMetadata, takenMs = 0): BackupMetadata {
  const copiedIn = { hints: state.epoch, partitions: state.ownership.map(() => state.epoch) };
  return { takenMs, appliedIndex, state, copiedIn, gaps: [], catchingUp };
}

export const encodeWhole = (metadata: NodeMetadata): Uint8Array => encodeMetadata(backupMetadataOf(metadata));

/** States share what a command has not changed, so identity shows the changes. */
export function encodeChange(before: ClusterState, { appliedIndex, state, catchingUp }: NodeMetadata): Uint8Array {
  const names = Object.keys({ ...before, ...state }) as (keyof ClusterState)[];
  const changed = names.filter((name) => state[name] !== before[name] && !APART.some((one) => one === name));
  const change: MetadataChange = {
    appliedIndex,
    catchingUp,
    fields: Object.fromEntries(changed.map((name) => [name, state[name]])),
    buckets: differences(before.buckets, state.buckets),
    tokens: before.access === state.access ? [] : differences(tokensOf(before), tokensOf(state)),
    isClosed: state.access.isClosed,
  };
  return pack(change);
}

const tokensOf = ({ access }: ClusterState) => new Map(access.tokens.map((token) => [token.id, token]));

function differences<Value>(before: ReadonlyMap<string, Value>, after: ReadonlyMap<string, Value>): Entries<Value> {
  const entries: (readonly [string, Value | null])[] = [];
  if (before === after) return entries;
  for (const name of before.keys()) if (!after.has(name)) entries.push([name, null]);
  for (const [name, value] of after) if (before.get(name) !== value) entries.push([name, value]);
  return entries;
}

function apply<Value>(map: Map<string, Value>, entries: Entries<Value>): void {
  for (const [name, value] of entries)
    if (value === null) map.delete(name);
    else map.set(name, value);
}

/** Reads the metadata of a recording, block by block. A change takes no more time than it has bytes. */
export class MetadataHistory {
  /** Without its buckets and tokens, which are changed in place. */
  private sent: NodeMetadata | undefined;
  private buckets = new Map<string, BucketRecord>();
  private tokens = new Map<string, AccessToken>();
  /** A node that starts may know an older state than its data has. This one stands until it has caught up. */
  private ahead: NodeMetadata | undefined;

  /** Errors: FatalError (2), for metadata of a later release. */
  takeWhole(bytes: Uint8Array): void {
    const { appliedIndex, state, catchingUp } = decodeMetadata(bytes);
    this.ahead = appliedIndex < (this.outline?.appliedIndex ?? 0) ? this.whole : undefined;
    [this.buckets, this.tokens] = [new Map(state.buckets), tokensOf(state)];
    const rest = { ...state, buckets: new Map(), retirements: new Map(), access: { ...state.access, tokens: [] } };
    this.sent = { appliedIndex, state: rest, catchingUp };
  }

  takeChange(bytes: Uint8Array): void {
    if (this.sent === undefined) return;
    const { appliedIndex, catchingUp, fields, buckets, tokens, isClosed } = unpack<MetadataChange>(bytes);
    apply(this.buckets, buckets);
    apply(this.tokens, tokens);
    const state = { ...this.sent.state, ...fields, access: { isClosed, tokens: [] } };
    this.sent = { appliedIndex, state, catchingUp };
    if (appliedIndex >= (this.ahead?.appliedIndex ?? 0)) this.ahead = undefined;
  }

  /** As {@link MetadataHistory.whole}, but its buckets and tokens may be missing. */
  get outline(): NodeMetadata | undefined {
    return this.sent && this.standing(this.sent);
  }

  /** Undefined before the first metadata. */
  get whole(): NodeMetadata | undefined {
    return this.sent && this.standing(this.filled(this.sent));
  }

  /** Passed to {@link MetadataHistory.takeWhole} one by one, they bring another history to this point. */
  get saved(): readonly Uint8Array[] {
    return [this.ahead, this.sent && this.filled(this.sent)].flatMap((one) => (one ? encodeWhole(one) : []));
  }

  private filled({ state, ...rest }: NodeMetadata): NodeMetadata {
    const access = { ...state.access, tokens: [...this.tokens.values()] };
    return { ...rest, state: { ...state, buckets: new Map(this.buckets), access } };
  }

  private standing(sent: NodeMetadata): NodeMetadata {
    return this.ahead === undefined ? sent : { ...this.ahead, catchingUp: sent.catchingUp };
  }
}
