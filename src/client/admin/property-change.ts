import type { BucketsView, ClusterView } from '../../admin/api.ts';
import { type BucketProperties, canonicalConflict } from '../../core/cluster/bucket-properties.ts';
import { levelWord } from '../../core/quorum/quorum-spec.ts';
import { type ClientCalls, ignoreFailure } from '../calls/client-calls.ts';
import { definedFields } from '../calls/defined-fields.ts';
import { ClientError } from '../client-error.ts';
import { badResponse, documentOf, jsonOf, type NodeResponse, problemOf } from '../requests/response.ts';

/** Null resets a property to the cluster's. Missing properties stay as they are. */
export type BucketChanges = {
  readonly [Name in keyof BucketProperties]?:
    | BucketProperties[Name]
    | (Name extends 'conflict' ? 'linearizable' : never)
    | null
    | undefined;
};

interface Confirmation {
  /** The members that are not known to have the properties. */
  readonly unconfirmed: readonly string[];
  /** Set if nothing was committed, since the properties held already. */
  readonly noLeader?: ClientError;
}

interface NodeView extends ClusterView {
  readonly url: string;
  readonly node: string | undefined;
}

/** The properties that were set for the bucket. Undefined if the node does not send them. */
export function ownPropertiesOf({ headers }: NodeResponse): BucketProperties | undefined {
  const header = headers.get('quorate-properties');
  return header === undefined ? undefined : (jsonOf({ body: Buffer.from(header) }) as BucketProperties);
}

/** How long a node has for a request that needs no other node. */
const LOCAL_MS = 2000;

/**
 * One call of `configure`. A node without a metadata leader rejects even a change that changes nothing: it may be cut
 * off, and so have outdated properties. Only the client can ask all nodes:
 *
 * 1. If one of them has a leader, the change is made there.
 * 2. Otherwise the node with the latest cluster state decides whether the named properties hold already.
 */
export class PropertyChange {
  constructor(
    private readonly calls: ClientCalls,
    private readonly bucket: string,
    private readonly changes: BucketChanges,
    private readonly signal: AbortSignal | undefined,
  ) {}

  /** `urls`: the nodes that have a leader, once another has had none. */
  async run(urls?: readonly string[]): Promise<Confirmation> {
    try {
      return { unconfirmed: await this.commit(urls) };
    } catch (error) {
      if (!(error instanceof ClientError) || error.code !== 'no-leader') throw error;
      const views = await this.views();
      const withLeader = views.filter(({ leader }) => leader !== null).map(({ url }) => url);
      if (withLeader.length > 0 && urls === undefined) return this.run(withLeader);
      const [latest] = views.toSorted((a, b) => b.epoch - a.epoch);
      if (withLeader.length > 0 || latest === undefined) throw error;
      if (!(await this.holdsAt(latest.url).catch(ignoreFailure))) throw error;
      const others = latest.members.filter(({ id, state }) => id !== latest.node && state !== 'waiting');
      return { unconfirmed: others.map(({ id }) => id), noLeader: error };
    }
  }

  private async commit(urls: readonly string[] | undefined): Promise<readonly string[]> {
    const { changes, signal } = this;
    const own = await this.own(urls);
    const named = Object.entries(changes).filter(([, value]) => value !== undefined);
    const properties = definedFields({ ...own, ...Object.fromEntries(named) });
    // Without `conflict`, a linearizable bucket would stay so, and the node would report success.
    if (changes.conflict === null && own.conflict === 'refuse') properties.conflict = 'siblings';
    const content = { headers: { 'content-type': 'application/json' }, body: Buffer.from(JSON.stringify(properties)) };
    const path = `/v1/buckets/${this.bucket}`;
    const response = await this.calls.send({ method: 'PUT', path, signal, urls, ...content });
    if (response.status >= 300) throw problemOf(response);
    if (response.status !== 204) throw badResponse(response, `status ${response.status} instead of 204`);
    return response.headers.get('quorate-unconfirmed')?.split(/, */) ?? [];
  }

  /** The views of all known nodes that respond. */
  private async views(): Promise<readonly NodeView[]> {
    const viewAt = async (url: string): Promise<NodeView> => {
      const response = await this.get('/v1/cluster', [url], LOCAL_MS);
      const view = documentOf<ClusterView>(response, 'epoch', 'leader', 'members');
      return { ...view, url, node: response.headers.get('quorate-node') };
    };
    const urls = this.calls.urlsFor({ bucket: this.bucket });
    const views = await Promise.all(urls.map((url) => viewAt(url).catch(ignoreFailure)));
    return views.filter((view) => view !== undefined);
  }

  private async holdsAt(url: string): Promise<boolean> {
    const view = await this.buckets([url]);
    const own = this.ownIn(view);
    const { conflict } = this.changes;
    const wanted = { ...this.changes, conflict: conflict && canonicalConflict(conflict) };
    const holds = ([name, value]: [string, unknown]): boolean =>
      value === undefined || (levelWord(value) ?? value ?? undefined) === own[name as keyof BucketProperties];
    // A bucket whose conversion was interrupted has the properties of a linearizable one, but serves no key.
    const isChanging = [view.deleting, view.converting].some((buckets) => buckets?.includes(this.bucket));
    return !isChanging && Object.entries(wanted).every(holds);
  }

  /** Not from a listing, as in `Bucket.ownProperties`: that needs a quorum, and fails while the bucket is converted. */
  private async own(urls: readonly string[] | undefined): Promise<BucketProperties> {
    const own = ownPropertiesOf(await this.get(`/v1/buckets/${this.bucket}`, urls));
    // Legacy: nodes up to release 0.13.0 do not send the header. It can go once the client need not work with them.
    return own ?? this.ownIn(await this.buckets(urls));
  }

  private ownIn({ buckets }: BucketsView): BucketProperties {
    return buckets.find(({ bucket }) => bucket === this.bucket)?.properties ?? {};
  }

  private async buckets(urls: readonly string[] | undefined): Promise<BucketsView> {
    return documentOf<BucketsView>(await this.get('/v1/buckets', urls), 'buckets');
  }

  private async get(path: string, urls: readonly string[] | undefined, deadlineMs?: number): Promise<NodeResponse> {
    const response = await this.calls.send({ method: 'GET', path, signal: this.signal, urls }, deadlineMs);
    if (response.status !== 200) throw problemOf(response);
    return response;
  }
}
