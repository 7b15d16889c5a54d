import type {
  BucketsView,
  CatchUpView,
  ClusterView,
  DrainView,
  KeyPlacement,
  NewToken,
  PlanView,
  RingView,
  TokenRights,
  TokensView,
  TransfersView,
} from '../../admin/api.ts';
import type { HealthView } from '../../admin/health/health.ts';
import type { NodesView } from '../../admin/node-states.ts';
import { AIM_FIELDS, type QuorumAim, type QuorumsView } from '../../admin/quorums-view.ts';
import type { RequestsView } from '../../admin/request-history.ts';
import type { TopView } from '../../admin/top/top-view.ts';
import type { StagedChange } from '../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../core/ids.ts';
import { type ApplyOptions, rejectUnknown, type SignalOption } from '../calls/call-options.ts';
import type { ClientCalls } from '../calls/client-calls.ts';
import { definedFields } from '../calls/defined-fields.ts';
import { documentOf } from '../requests/response.ts';

/** A change of membership or ownership. */
export type ClusterChange = Plain<StagedChange>;
type Plain<Change> = { readonly [Name in keyof Change]: Change[Name] extends NodeId ? string : Change[Name] };

export interface BucketsOptions extends SignalOption {
  /** Lists only the buckets whose names follow this one. */
  readonly after?: string | undefined;
}

/** Missing rights are not granted. */
export type AskedRights = { readonly [Name in keyof TokenRights]?: TokenRights[Name] | undefined };

/** The methods of {@link QuorateClient} for operators. */
export abstract class ClusterAdmin {
  protected abstract readonly calls: ClientCalls;

  /** Members and settings, as the responding node sees them. */
  async cluster(options: SignalOption = {}): Promise<ClusterView> {
    return this.calls.view<ClusterView>('/v1/cluster', options, ['cluster', 'epoch', 'members']);
  }

  /** The health of the cluster, as the responding node sees it, with advice for each problem. */
  async health(options: SignalOption = {}): Promise<HealthView> {
    return this.calls.view<HealthView>('/v1/cluster/health', options, ['status', 'summary', 'problems']);
  }

  /** The status of each member: load, memory, disk, and pending repairs. */
  async nodes(options: SignalOption = {}): Promise<NodesView> {
    return this.calls.view<NodesView>('/v1/cluster/nodes', options, ['nodes']);
  }

  /** The responding node's requests of the last hour. Give the client only that node's URL. */
  async requests(options: SignalOption = {}): Promise<RequestsView> {
    return this.calls.view<RequestsView>('/v1/cluster/requests', options, ['node', 'reads', 'writes', 'slow']);
  }

  /** One page of the buckets, with their properties, keys and bytes. If it has `next`, pass that as `after`. */
  async buckets({ after, ...options }: BucketsOptions = {}): Promise<BucketsView> {
    return this.calls.view<BucketsView>('/v1/buckets', options, ['buckets', 'others', 'complete'], { after });
  }

  /** The owners of each partition. */
  async ring(options: SignalOption = {}): Promise<RingView> {
    return this.calls.view<RingView>('/v1/cluster/ring', options, ['epoch', 'partitions']);
  }

  /** The owners of one key. */
  async placement(bucket: string, key: string, options: SignalOption = {}): Promise<KeyPlacement> {
    return this.calls.view<KeyPlacement>('/v1/cluster/ring', options, ['partition', 'owners', 'preferenceList'], {
      bucket,
      key,
    });
  }

  /** Predicts latency and staleness for each r and w, and names the cheapest setting that meets `aim`. */
  async quorums(aim: QuorumAim = {}, options: SignalOption = {}): Promise<QuorumsView> {
    return this.calls.view<QuorumsView>('/v1/cluster/quorums', options, ['node', 'rows', 'waitsFor'], aimQuery(aim));
  }

  /** The buckets, keys and clients with the most requests in the last minute. With `bucket`, its keys and prefixes. */
  async top({ bucket, ...options }: SignalOption & { readonly bucket?: string | undefined } = {}): Promise<TopView> {
    return this.calls.view<TopView>('/v1/cluster/top', options, ['buckets', 'keys', 'clients'], { bucket });
  }

  /**
   * The partitions that the responding node must resync before it serves them again. Give the client only that node's
   * URL.
   */
  async catchUp(options: SignalOption = {}): Promise<CatchUpView> {
    return this.calls.view<CatchUpView>('/v1/cluster/catch-up', options, ['node', 'partitions', 'excepted']);
  }

  /** Tells that node not to wait for an owner that is lost for good. */
  async except(owner: string, options: SignalOption = {}): Promise<CatchUpView> {
    const response = await this.calls.request('POST', '/v1/cluster/catch-up', options, { except: owner });
    return documentOf<CatchUpView>(response, 'node', 'partitions', 'excepted');
  }

  /** Prepares that node for a stop: it delivers its hints, and fails `/readyz`. Call it until `waitsFor` is empty. */
  async drain(options: SignalOption = {}): Promise<DrainView> {
    const response = await this.calls.request('POST', '/v1/cluster/drain', options);
    return documentOf<DrainView>(response, 'node', 'draining', 'waitsFor');
  }

  /** Cancels {@link drain}. */
  async endDrain(options: SignalOption = {}): Promise<DrainView> {
    const response = await this.calls.request('DELETE', '/v1/cluster/drain', options);
    return documentOf<DrainView>(response, 'node', 'draining', 'waitsFor');
  }

  /** Adds a change to the staged ones. Nothing moves before {@link apply}. */
  async stage(change: ClusterChange, options: SignalOption = {}): Promise<void> {
    await this.calls.change('POST', '/v1/cluster/plan', options, change);
  }

  /** Drops this change, or all that are staged. */
  async discard(change?: ClusterChange, options: SignalOption = {}): Promise<void> {
    if (change === undefined) await this.calls.change('DELETE', '/v1/cluster/plan', options);
    else await this.calls.change('POST', '/v1/cluster/discard', options, change);
  }

  /** Previews the effects of the staged changes. */
  async plan(options: SignalOption = {}): Promise<PlanView> {
    return this.calls.view<PlanView>('/v1/cluster/plan', options, [
      'epoch',
      'changes',
      'moves',
      'balance',
      'zones',
      'warnings',
    ]);
  }

  /**
   * Applies the plan of this `epoch`. Errors: `conflict` if the cluster has changed since, or a `quorum-loss` is not
   * accepted.
   */
  async apply(epoch: number, options: ApplyOptions = {}): Promise<void> {
    const { signal, ...accepted } = options;
    await this.calls.change('POST', '/v1/cluster/apply', { signal }, { epoch, ...accepted });
  }

  /** The access tokens of clients, without their secret part. */
  async tokens(options: SignalOption = {}): Promise<TokensView> {
    return this.calls.view<TokensView>('/v1/tokens', options, ['tokens']);
  }

  /** Creates a token, which cannot be read again. Errors: `conflict` if the name exists. */
  async addToken(name: string, rights: AskedRights, options: SignalOption = {}): Promise<NewToken> {
    const response = await this.calls.request('POST', '/v1/tokens', options, { name, ...definedFields(rights) });
    return documentOf<NewToken>(response, 'name', 'token');
  }

  /** Revokes a token. Errors: `conflict` if the name does not exist. */
  async removeToken(name: string, options: SignalOption = {}): Promise<void> {
    await this.calls.change('DELETE', `/v1/tokens/${encodeURIComponent(name)}`, options);
  }

  /**
   * Secures the cluster for good: only nodes with the secret and clients with a token can use it. Errors: `conflict` if
   * a member does not use the secret yet.
   */
  async closeCluster(options: SignalOption = {}): Promise<void> {
    await this.calls.change('POST', '/v1/cluster/close', options);
  }

  /** Partitions that are being copied to other members. */
  async transfers(options: SignalOption = {}): Promise<TransfersView> {
    return this.calls.view<TransfersView>('/v1/cluster/transfers', options, ['transfers']);
  }
}

/** The query of `GET /v1/cluster/quorums`. Errors: `bad-parameter` for an unknown field. The server checks values. */
export function aimQuery(aim: QuorumAim): Readonly<Record<string, string | undefined>> {
  const parts = Object.entries(AIM_FIELDS);
  const fields = parts.map(([, { field }]) => field);
  rejectUnknown(aim, fields, []);
  return Object.fromEntries(
    parts.map(([name, { field }]) => {
      const value = aim[field];
      return [name, value === undefined ? undefined : `${value}${field.endsWith('Ms') ? 'ms' : ''}`];
    }),
  );
}
