/**
 * One request with the option `degrade`.
 *
 * 1. It asks for its usual quorum at every node that may reach it. During an outage, the nodes' views rule out those
 *    that hang or would miss it, so that the call waits for no timeout.
 * 2. Only a missed quorum lowers it. Any other response ends the call, except that of a node that is starting.
 * 3. After an unknown outcome, only a write with an `Idempotency-Key` is sent again, with its age. It lowers its quorum
 *    first at the node that may have stored it, and so has its receipt.
 * 4. A read of a linearizable key from one replica is discarded. A write to one needs a majority, whatever its `w`.
 */
import type { KeyPlacement } from '../../admin/api.ts';
import { type Call, isLocalQuery } from '../call.ts';
import { ClientError } from '../client-error.ts';
import { type AttemptResult, abortedError } from '../requests/attempt.ts';
import type { Deadline } from '../requests/deadline.ts';
import { documentOf, isNotFound, type NodeResponse } from '../requests/response.ts';
import { isUnknown, lacksQuorum, problemIn } from '../requests/round.ts';
import { combined } from '../requests/transport.ts';
import type { NodeView } from './node-views.ts';
import type { Outage } from './outage.ts';
import { type AskedQuorum, QuorumNeeds } from './quorum-needs.ts';

export type Send = (call: Call, deadlineMs: number) => Promise<NodeResponse>;

/** The timeout of a read at a node that reaches no other. Either its own replica is enough, or it waits in vain. */
const ALONE_MS = 50;
const PLACEMENT_MS = 500;

interface Survey {
  /** The nodes that may reach the quorum, and have not failed this call. */
  readonly promising: readonly string[];
  /** The nodes that have missed the quorum, or would. */
  readonly lacking: readonly string[];
  /** Whether no promising node reaches another node, and only the call itself can show if it needs one. */
  readonly areAlone: boolean;
}

export class DegradableCall implements AskedQuorum {
  readonly name: string;
  readonly isLocal: boolean;
  private readonly needs: QuorumNeeds;
  /** The nodes that have not served the usual quorum. */
  private readonly failed = new Set<string>();
  /** The responses that have reported a missed quorum. */
  private readonly misses: NodeResponse[] = [];
  private views = new Map<string, NodeView>();
  private placement: Promise<readonly string[] | undefined> | undefined;
  private result: AttemptResult | undefined;

  /** `urls`: all known nodes, in the client's order. */
  constructor(
    private call: Call,
    private readonly urls: readonly string[],
    private readonly deadline: Deadline,
    private readonly outage: Outage,
    private readonly send: Send,
  ) {
    const { method, use, query = {} } = call;
    this.name = JSON.stringify([method, use?.bucket, query.r, query.w, query.sloppy]);
    this.isLocal = isLocalQuery(query);
    // A node refuses at once a write that it cannot store, and the kinds of writes differ in what they read first. So
    // only reads and touches, which wait for suspected owners, rely on the errors of other calls.
    this.needs = method === 'GET' || method === 'PATCH' ? outage.needs : new QuorumNeeds();
  }

  async run(): Promise<AttemptResult> {
    for (;;) {
      const survey = this.outage.isOn ? await this.survey() : undefined;
      const isMissed = survey !== undefined && survey.lacking.length > 0;
      const degraded = isMissed && survey.promising.length === 0 ? await this.lower(survey.lacking) : undefined;
      if (degraded !== undefined) return degraded;
      const urls = survey?.promising.length ? survey.promising : undefined;
      const isFinal = isMissed && urls === undefined;
      const timeoutMs = urls && survey?.areAlone && this.call.method === 'GET' ? ALONE_MS : this.call.timeoutMs;
      const steps = { endsAtMissedQuorum: !isFinal, followsMissedQuorum: urls !== undefined };
      const latest = await this.attempt({ urls, timeoutMs, ...steps });
      const result = this.result ?? latest;
      if (isFinal || !(await this.goesOn(latest, urls)) || this.deadline.isExpired) return result;
    }
  }

  /** Records a failure of these nodes. Returns whether the call may turn to other nodes, or lower its quorum. */
  private async goesOn(latest: AttemptResult, urls: readonly string[] | undefined): Promise<boolean> {
    const problem = problemIn(latest);
    if (problem === undefined) return false;
    if (latest instanceof ClientError || !lacksQuorum(problem)) {
      if (urls === undefined || !['unreachable', 'no-answer', 'not-ready'].includes(problem.code)) return false;
      for (const url of latest instanceof ClientError ? urls : [latest.url]) this.failed.add(url);
    } else {
      const { url } = latest;
      this.outage.missed(isUnknown(latest) ? url : undefined);
      this.misses.push(latest);
      this.failed.add(url);
      const [view, { required }] = [await this.inTime(this.outage.views.at(url)), problem.problem];
      if (typeof view === 'object' && required !== undefined) await this.needs.learn(this, view, required);
    }
    return !isUnknown(latest) || this.call.hasIdempotencyKey === true;
  }

  private async survey(): Promise<Survey> {
    const urls = this.outage.homeFirst(this.urls);
    const views = await this.inTime(Promise.all(urls.map((url) => this.outage.views.at(url))));
    this.views = new Map(urls.map((url, i) => [url, views?.[i] ?? 'hidden']));
    const promising: string[] = [];
    const lacking: string[] = [];
    let areAlone = true;
    for (const [url, view] of this.views) {
      const wouldMiss = typeof view === 'object' ? await this.needs.isMissed(this, view) : undefined;
      if (wouldMiss || this.misses.some((miss) => miss.url === url)) lacking.push(url);
      else if (view !== 'absent' && !this.failed.has(url)) {
        promising.push(url);
        areAlone &&= wouldMiss === undefined && typeof view === 'object' && view.up.length <= 1;
      }
    }
    return { promising, lacking, areAlone };
  }

  /** Undefined if the key is linearizable, and no node has reported the error of its read yet. */
  private async lower(lacking: readonly string[]): Promise<AttemptResult | undefined> {
    const { method, query, hasIdempotencyKey } = this.call;
    const { outage } = this;
    const mayHaveStored = this.misses.filter(isUnknown).map(({ url }) => url);
    const present = [...lacking, ...this.urls].filter((url) => this.views.get(url) !== 'absent');
    const home = outage.homeAmong(present);
    const urls = [...new Set([...outage.homeFirst(mayHaveStored), ...outage.homeFirst(present), ...this.urls])];
    // With a small `r`, a write could miss the receipt of an earlier attempt. It reads as many owners as it can reach.
    const lowered = method === 'GET' ? { r: 1 } : hasIdempotencyKey ? { w: 1 } : { r: 1, w: 1 };
    const latest = await this.attempt({ query: { ...query, ...lowered }, urls, use: undefined });
    const result = this.result ?? latest;
    if (result instanceof ClientError || (result.status >= 400 && !isNotFound(result))) return result;
    const { headers } = result;
    if (method === 'GET' && !headers.has('causal-context')) return this.misses.at(-1);
    if (method !== 'GET' && !/^w=\d+\/1;/.test(headers.get('quorate-quorum') ?? 'w=1/1;')) return result;
    if (urls[0] === home) outage.servedAt(result.url);
    return { ...result, isDegraded: true };
  }

  /** Returns the result of this attempt. That of the whole call stays unknown until an attempt succeeds. */
  private async attempt(changes: Partial<Call>): Promise<AttemptResult> {
    const { call, deadline, result } = this;
    if (deadline.isAborted) throw abortedError(deadline, call.method === 'GET', isUnknown(result));
    const sentMs = performance.now();
    const latest = await this.send({ ...call, ...changes }, Math.max(1, Math.ceil(deadline.leftMs))).catch(asResult);
    this.result = result === undefined ? latest : combined(result, latest);
    if (call.isFirstAttempt && isUnknown(latest)) this.call = { ...call, isFirstAttempt: false, firstSentMs: sentMs };
    return latest;
  }

  owners(): Promise<readonly string[] | undefined> {
    this.placement ??= this.fetchOwners().catch(() => undefined);
    return this.placement;
  }

  private async fetchOwners(): Promise<readonly string[] | undefined> {
    const { bucket, key } = this.call.use ?? {};
    if (key === undefined) return undefined;
    const urls = [...this.misses.map(({ url }) => url), ...this.urls.filter((url) => this.views.get(url) !== 'absent')];
    const request = { path: '/v1/cluster/ring', query: { bucket, key }, urls, signal: this.call.signal };
    return documentOf<KeyPlacement>(await this.send({ method: 'GET', ...request }, PLACEMENT_MS), 'owners').owners;
  }

  /** Undefined if the call times out or is aborted first. */
  private inTime<Value>(pending: Promise<Value>): Promise<Value | undefined> {
    if (this.deadline.isExpired) return Promise.resolve(undefined);
    return Promise.race([
      pending,
      new Promise<undefined>((resolve) => this.deadline.onExpiry(() => resolve(undefined))),
    ]);
  }
}

function asResult(error: unknown): ClientError {
  if (error instanceof ClientError) return error;
  throw error;
}
