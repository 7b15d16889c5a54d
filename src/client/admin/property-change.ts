import { setTimeout } from 'node:timers/promises';
import type { BucketsView, ClusterView } from '../../admin/api.ts';
import { type BucketProperties, canonicalConflict } from '../../core/cluster/bucket-properties.ts';
import { levelWord } from '../../core/quorum/quorum-spec.ts';
import { type ClientCalls, ignoreFailure } from '../calls/client-calls.ts';
import { ClientError, withOutcome } from '../client-error.ts';
import { badResponse, changeProblemOf, documentOf, type NodeResponse, problemOf } from '../requests/response.ts';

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

/** How long a node has for a request that needs no other node. */
const LOCAL_MS = 2000;
/** A little more than the interval of heartbeats, by which nodes learn that a member has started. */
const PAUSE_MS = 400;
/** The longest timeout that a node accepts. */
const TIMEOUT_MS_MAX = 60_000;

/**
 * One call of `configure`. A node without a metadata leader rejects even a change that changes nothing: it may be cut
 * off, and so have outdated properties. Only the client can ask all nodes:
 *
 * 1. If one of them has a leader, the change is made there.
 * 2. Otherwise the node with the latest cluster state decides whether the named properties hold already.
 */
export class PropertyChange {
  /** That a later attempt has failed says nothing about the earlier ones. */
  private mayBeCommitted = false;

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

  /**
   * Repeats the change until the deadline. A bucket becomes linearizable only once every member can be asked, and while a
   * cluster starts, some cannot. A busy member may also need longer to confirm a change than the node's own timeout.
   */
  private async commit(urls: readonly string[] | undefined): Promise<readonly string[]> {
    const endMs = performance.now() + this.calls.deadlineMs;
    let timeoutMs: number | undefined;
    for (;;) {
      try {
        return await this.send(urls, timeoutMs);
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        this.mayBeCommitted ||= error.outcome === 'unknown';
        const isLate = error.code === 'deadline-exceeded';
        const isTemporary = isLate || (error.code === 'conflict' && error.problem.retryable);
        const leftMs = Math.floor(endMs - performance.now() - PAUSE_MS);
        if (!isTemporary || leftMs <= 0) throw this.mayBeCommitted ? withOutcome(error, 'unknown') : error;
        if (isLate || timeoutMs !== undefined) timeoutMs = Math.min(leftMs, TIMEOUT_MS_MAX);
        await setTimeout(PAUSE_MS);
      }
    }
  }

  private async send(urls: readonly string[] | undefined, timeoutMs: number | undefined): Promise<readonly string[]> {
    const content = {
      headers: { 'content-type': 'application/json' },
      body: Buffer.from(JSON.stringify(this.changes)),
    };
    const path = `/v1/buckets/${this.bucket}`;
    const response = await this.calls.send({ method: 'PATCH', path, signal: this.signal, urls, timeoutMs, ...content });
    if (response.status >= 300) throw changeProblemOf(response);
    if (response.status !== 204) throw badResponse(response, `status ${response.status} instead of 204`);
    return response.headers.get('quorate-unconfirmed')?.split(/, */) ?? [];
  }

  /** The views of all known nodes that respond. */
  private async views(): Promise<readonly NodeView[]> {
    const viewAt = async (url: string): Promise<NodeView> => {
      const response = await this.get('/v1/cluster', url, LOCAL_MS);
      const view = documentOf<ClusterView>(response, 'epoch', 'leader', 'members');
      return { ...view, url, node: response.headers.get('quorate-node') };
    };
    const urls = this.calls.urlsFor({ bucket: this.bucket });
    const views = await Promise.all(urls.map((url) => viewAt(url).catch(ignoreFailure)));
    return views.filter((view) => view !== undefined);
  }

  private async holdsAt(url: string): Promise<boolean> {
    const view = documentOf<BucketsView>(await this.get('/v1/buckets', url), 'buckets');
    const own = view.buckets.find(({ bucket }) => bucket === this.bucket)?.properties ?? {};
    const { conflict } = this.changes;
    const wanted = { ...this.changes, conflict: conflict && canonicalConflict(conflict) };
    const holds = ([name, value]: [string, unknown]): boolean =>
      value === undefined || (levelWord(value) ?? value ?? undefined) === own[name as keyof BucketProperties];
    // A bucket whose conversion was interrupted has the properties of a linearizable one, but serves no key.
    const isChanging = [view.deleting, view.converting].some((buckets) => buckets?.includes(this.bucket));
    return !isChanging && Object.entries(wanted).every(holds);
  }

  private async get(path: string, url: string, deadlineMs?: number): Promise<NodeResponse> {
    const response = await this.calls.send({ method: 'GET', path, signal: this.signal, urls: [url] }, deadlineMs);
    if (response.status !== 200) throw problemOf(response);
    return response;
  }
}
