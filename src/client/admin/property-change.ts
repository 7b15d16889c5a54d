import { setTimeout } from 'node:timers/promises';
import type { BucketsView, ClusterView } from '../../admin/api.ts';
import { type BucketProperties, canonicalConflict } from '../../core/cluster/bucket-properties.ts';
import { levelWord } from '../../core/quorum/quorum-spec.ts';
import { type ClientCalls, ignoreFailure } from '../calls/client-calls.ts';
import { definedFields } from '../calls/defined-fields.ts';
import { ClientError, hasCode } from '../client-error.ts';
import {
  badResponse,
  changeProblemOf,
  documentOf,
  jsonOf,
  type NodeResponse,
  problemOf,
} from '../requests/response.ts';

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
/** A little more than the interval of heartbeats, by which nodes learn that a member has started. */
const PAUSE_MS = 400;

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

  /** A bucket becomes linearizable only once every member can be asked. While a cluster starts, some cannot. */
  private async commit(urls: readonly string[] | undefined): Promise<readonly string[]> {
    const endMs = performance.now() + this.calls.deadlineMs;
    for (;;) {
      try {
        return await this.merge(urls);
      } catch (error) {
        const isTemporary = error instanceof ClientError && error.code === 'conflict' && error.problem.retryable;
        if (!isTemporary || performance.now() + PAUSE_MS >= endMs) throw error;
        await setTimeout(PAUSE_MS);
      }
    }
  }

  private async merge(urls: readonly string[] | undefined): Promise<readonly string[]> {
    try {
      return await this.send('PATCH', this.changes, urls);
    } catch (error) {
      if (!hasCode(error, 'method-not-allowed')) throw error;
    }
    // Legacy: a node with release 0.14.0 can only replace all properties.
    const response = await this.get(`/v1/buckets/${this.bucket}`, urls);
    const own = ownPropertiesOf(response);
    if (own === undefined) throw badResponse(response, 'no Quorate-Properties: expected release 0.14.0 or later');
    const named = Object.entries(this.changes).filter(([, value]) => value !== undefined);
    const properties = definedFields({ ...own, ...Object.fromEntries(named) });
    // Without `conflict`, a linearizable bucket would stay so, and the node would report success.
    if (this.changes.conflict === null && own.conflict === 'refuse') properties.conflict = 'siblings';
    return this.send('PUT', properties, urls);
  }

  private async send(
    method: 'PATCH' | 'PUT',
    document: object,
    urls: readonly string[] | undefined,
  ): Promise<readonly string[]> {
    const content = { headers: { 'content-type': 'application/json' }, body: Buffer.from(JSON.stringify(document)) };
    const path = `/v1/buckets/${this.bucket}`;
    const response = await this.calls.send({ method, path, signal: this.signal, urls, ...content });
    if (response.status >= 300) throw changeProblemOf(response);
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
    const view = documentOf<BucketsView>(await this.get('/v1/buckets', [url]), 'buckets');
    const own = view.buckets.find(({ bucket }) => bucket === this.bucket)?.properties ?? {};
    const { conflict } = this.changes;
    const wanted = { ...this.changes, conflict: conflict && canonicalConflict(conflict) };
    const holds = ([name, value]: [string, unknown]): boolean =>
      value === undefined || (levelWord(value) ?? value ?? undefined) === own[name as keyof BucketProperties];
    // A bucket whose conversion was interrupted has the properties of a linearizable one, but serves no key.
    const isChanging = [view.deleting, view.converting].some((buckets) => buckets?.includes(this.bucket));
    return !isChanging && Object.entries(wanted).every(holds);
  }

  private async get(path: string, urls: readonly string[] | undefined, deadlineMs?: number): Promise<NodeResponse> {
    const response = await this.calls.send({ method: 'GET', path, signal: this.signal, urls }, deadlineMs);
    if (response.status !== 200) throw problemOf(response);
    return response;
  }
}
