import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { levelWord } from '../../core/quorum/quorum-spec.ts';
import { messageOf } from '../../platform/contracts/errors.ts';
import { headerBytes } from '../../platform/encoding/header-text.ts';
import { badArgument, ClientError } from '../client-error.ts';
import type { DegradeOptions } from '../degrade/degrade-options.ts';
import { Degrader } from '../degrade/degrader.ts';
import {
  badResponse,
  changeProblemOf,
  documentOf,
  type NodeResponse,
  problemOf,
  writeProblemOf,
} from '../requests/response.ts';
import type { Transport, TransportRequest } from '../requests/transport.ts';
import type { KeyUse } from '../routing/node-order.ts';
import { bytesOf, type EncodedValue } from '../values/stored-value.ts';
import { type Call, isLocalQuery, type Query } from './call.ts';
import {
  checkOptions,
  expiryIn,
  type KeepTtlOption,
  type PutOptions,
  type SignalOption,
  type TouchOptions,
} from './call-options.ts';
import { isConditional, isOfLinearizable, sentConditions } from './conditions.ts';
import { definedEntries } from './defined-fields.ts';
import { keyHeader } from './key-header.ts';

/** How much longer than the server's timeout the client waits for the response that reports it. */
const GRACE_MS = 1000;
/** How many nodes are asked for a complete result. If these lack parts of it, the cluster probably does. */
const NODES_MAX = 3;

export interface KeyTarget {
  readonly path: string;
  readonly bucket: string;
  /** Undefined: the server generates one. */
  readonly key?: string;
  /** Of a generated key. */
  readonly prefix?: string | undefined;
  /** Default: only for a write without a causal context, since in a linearizable bucket the first owner proposes it. */
  readonly prefersFirstOwner?: boolean;
}

type Method = TransportRequest['method'];

/** Converts the client's calls into requests. Errors: {@link ClientError}, for problem documents too. */
export class ClientCalls {
  private readonly degrader: Degrader;

  constructor(
    private readonly transport: Transport,
    readonly deadlineMs: number,
  ) {
    this.degrader = new Degrader(transport, this.send.bind(this));
  }

  /** All nodes that the client knows, in the order in which a request for this use asks them. */
  urlsFor(use: KeyUse): readonly string[] {
    return this.transport.order.urlsFor(use);
  }

  async change(method: Method, path: string, options: SignalOption, document?: object): Promise<NodeResponse> {
    const response = await this.request(method, path, options, document);
    if (response.status !== 204) throw badResponse(response, `status ${response.status} instead of 204`);
    return response;
  }

  async request(method: Method, path: string, options: SignalOption, document?: object): Promise<NodeResponse> {
    checkOptions(options, 'signal');
    const content =
      document === undefined
        ? {}
        : { headers: { 'content-type': 'application/json' }, body: Buffer.from(JSON.stringify(document)) };
    const response = await this.send({ method, path, signal: options.signal, ...content });
    if (response.status >= 300) throw changeProblemOf(response);
    return response;
  }

  /** Reads a JSON document, which must have the `required` fields. */
  async view<View>(path: string, options: SignalOption, required: (keyof View & string)[], query: Query = {}) {
    checkOptions(options, 'signal');
    const response = await this.send({ method: 'GET', path, query, signal: options.signal });
    if (response.status !== 200) throw problemOf(response);
    return documentOf<View>(response, ...required);
  }

  /** `returnsValue`: the response is that of a read, with everything that the coordinator holds after the write. */
  async write(
    method: 'PUT' | 'POST' | 'PATCH' | 'DELETE',
    { path, bucket, key, prefix, prefersFirstOwner }: KeyTarget,
    options: SentOptions,
    value?: EncodedValue,
    returnsValue = false,
  ): Promise<NodeResponse> {
    const { w, pw, sloppy, timeoutMs, signal, context, ifMatch, ifAbsent, idempotencyKey, firstSentMs, meta } = options;
    const bytes = value && (await bytesOf(value));
    // JavaScript callers pass null for missing options.
    const contentType = options.contentType ?? bytes?.contentType;
    const use = { bucket, key, prefersFirstOwner: prefersFirstOwner ?? (!context || isOfLinearizable(context)) };
    const headers = writeHeaders({ context, ifMatch, ifAbsent, idempotencyKey, contentType, meta });
    const r = method === 'PATCH' ? options.r : options.writeR;
    const returnvalue = returnsValue || undefined;
    const keepttl = options.keepTtl || undefined;
    const ofValue = { r, w, pw, sloppy, ttl: options.ttl, expires: expiryIn(options), keepttl, returnvalue, prefix };
    const call = {
      method,
      path,
      query: method === 'DELETE' ? { r, w, pw, sloppy } : ofValue,
      timeoutMs,
      signal,
      headers,
      body: bytes?.body,
      use,
      hasIdempotencyKey: idempotencyKey !== undefined && idempotencyKey !== null,
      firstSentMs,
      shared: options.shared,
      isFirstAttempt: options.isFirstAttempt,
    };
    // A conditional write needs a linearizable bucket, and so a majority.
    const response = await this.sendForKey(call, options.degrade && isConditional(options) ? {} : options);
    if (response.status > 300) throw writeProblemOf(response);
    return response;
  }

  /**
   * A read whose successful response may have gaps, such as the failed items of a batch. Then other nodes are asked,
   * within the timeout of the call. Returns the result with the fewest gaps.
   *
   * For a degraded result, only one other node is asked, and none that has failed. The first is avoided only if the other
   * does better: while owners are down, the results of all healthy nodes are degraded.
   */
  async readAll<Result>(
    call: Call,
    resultOf: (response: NodeResponse) => Result,
    gapsIn: (result: Result) => number,
    isDegraded: (result: Result) => boolean = () => false,
  ): Promise<Result> {
    const { order } = this.transport;
    const endMs = performance.now() + this.deadlineOf(call);
    const asked: string[] = [];
    const ask = async (sent: Call) => {
      const response = await this.send(sent, Math.ceil(endMs - performance.now()));
      if (response.status !== 200) throw problemOf(response);
      const result = resultOf(response);
      const gaps = gapsIn(result);
      asked.push(response.url);
      if (gaps > 0) order.failed(response.url);
      return { result, gaps, url: response.url };
    };
    const askAgain = (sent: Call) => (performance.now() < endMs ? ask(sent).catch(ignoreFailure) : undefined);
    let best = await ask(call);
    while (best.gaps > 0 && asked.length < NODES_MAX && !asked.includes(order.urlsFor(call.use)[0] ?? '')) {
      const next = await askAgain(call);
      if (next === undefined) break;
      if (next.gaps < best.gaps) best = next;
    }
    if (best.gaps > 0 || !isDegraded(best.result)) return best.result;
    const other = order.urlsFor(call.use).find((url) => !asked.includes(url) && !order.hasFailed(url));
    // With the first node as its last resort, the request does not wait for the other one if that is down.
    const next = other === undefined ? undefined : await askAgain({ ...call, use: undefined, urls: [other, best.url] });
    if (next === undefined || next.gaps > 0 || isDegraded(next.result)) return best.result;
    if (next.url !== best.url) order.failed(best.url);
    return next.result;
  }

  /** Whether a call waits until the node reports its timeout. `defaultMs`: the node's, for calls without `timeoutMs`. */
  outwaits(timeoutMs: number | undefined, defaultMs: number): boolean {
    return typeof timeoutMs === 'number' || this.deadlineMs >= defaultMs + GRACE_MS;
  }

  private deadlineOf({ timeoutMs }: Call): number {
    return timeoutMs === undefined ? this.deadlineMs : timeoutMs + GRACE_MS;
  }

  sendForKey(given: Call, options: DegradeOptions): Promise<NodeResponse> {
    const header = keyHeader(given.use?.key);
    const call = header === undefined ? given : { ...given, headers: { ...given.headers, ...header } };
    return options.degrade ? this.degrader.send(call, this.deadlineOf(call), options) : this.send(call);
  }

  send(call: Call, deadlineMs = this.deadlineOf(call)): Promise<NodeResponse> {
    const { path, query = {}, headers = {}, use, timeoutMs } = call;
    const isLocal = isLocalQuery(query);
    return this.transport.send({
      method: call.method,
      target: `${path}${queryString(query)}`,
      headers,
      body: call.body,
      timeoutMs,
      deadlineMs,
      shared: call.shared,
      permits: call.permits,
      signal: call.signal,
      use: use && isLocal ? { ...use, isLocal } : use,
      urls: call.urls,
      hedgeAs: call.hedgeAs,
      isRead: call.isRead,
      hasIdempotencyKey: call.hasIdempotencyKey,
      firstSentMs: call.firstSentMs,
      isFirstAttempt: call.isFirstAttempt,
      endsAtMissedQuorum: call.endsAtMissedQuorum,
      followsMissedQuorum: call.followsMissedQuorum,
    } satisfies Record<keyof TransportRequest, unknown>);
  }
}

/** For a request that could only have improved a result. */
export function ignoreFailure(error: unknown): undefined {
  if (!(error instanceof ClientError) || error.code === 'aborted') throw error;
  return undefined;
}

export type AfterSharing = Pick<Call, 'shared'>;

export type SentOptions = PutOptions &
  AfterSharing &
  KeepTtlOption &
  Pick<TouchOptions, 'r'> &
  Partial<Omit<WriteId, 'idempotencyKey'>>;

/** Errors: {@link ClientError} `bad-header` for values that no header can carry. */
export function writeHeaders(options: PutOptions): Readonly<Record<string, string>> {
  const { idempotencyKey, contentType, meta } = options;
  const { context, ifMatch, ifNoneMatch } = sentConditions(options);
  const texts = definedEntries({ context, ifMatch, ifNoneMatch, idempotencyKey, contentType });
  const metaTexts = definedEntries(meta ?? {});
  if (texts.length + metaTexts.length === 0) return {};
  try {
    const headers = Object.fromEntries([
      ...texts.map(([name, text]) => [HEADER_OF[name], headerValue(name, text)]),
      ...metaTexts.map(([name, text]) => [`quorate-meta-${name}`, headerValue(`meta.${name}`, text)]),
    ]);
    new Headers(headers);
    return headers;
  } catch (cause) {
    throw badArgument('bad-header', 'Bad header', messageOf(cause), { cause });
  }
}

const HEADER_OF: Readonly<Record<string, string>> = {
  context: 'causal-context',
  ifMatch: 'if-match',
  ifNoneMatch: 'if-none-match',
  idempotencyKey: 'idempotency-key',
  contentType: 'content-type',
};

function headerValue(name: string, text: unknown): string {
  if (typeof text !== 'string') throw new TypeError(`${name}: expected text, not ${typeof text}`);
  return headerBytes(text);
}

export function queryString(query: Query): string {
  const parameters = definedEntries(query).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  return parameters.length === 0 ? '' : `?${parameters.join('&')}`;
}

/** The maximum number of attempts of one write while its outcome is unknown. */
const SENDS_MAX = 3;
const PAUSE_MS = 50;

export interface WriteId {
  readonly idempotencyKey: string;
  /** When it was first sent, by `performance.now()`. Only for a retry with a generated key. */
  readonly firstSentMs: number | undefined;
  /** No node can have applied it. Never with a key of the program's own, which an earlier call may have had too. */
  readonly isFirstAttempt: boolean;
}

/** Whether the write may read less than a majority. Nodes could then not recognise a retry, so they reject its key. */
export const mayReadMinority = ({ writeR }: PutOptions): boolean =>
  typeof writeR === 'number' || levelWord(writeR) === 'one';

/** Retries a write while it may have been applied. The nodes recognise it by its key, and apply it once. */
export async function writeOnce<Result>(
  send: (name: WriteId) => Promise<Result>,
  idempotencyKey?: string,
): Promise<Result> {
  const startedMs = performance.now();
  const isGenerated = (idempotencyKey ?? undefined) === undefined;
  let name: WriteId = {
    idempotencyKey: idempotencyKey ?? randomUUID(),
    firstSentMs: undefined,
    isFirstAttempt: isGenerated,
  };
  let unknown: ClientError | undefined;
  for (let sends = 1; ; sends++) {
    try {
      return await send(name);
    } catch (error) {
      if (error instanceof ClientError && error.outcome === 'unknown') unknown = error;
      // That a later attempt was not applied says nothing about the earlier ones.
      if (unknown === undefined || sends === SENDS_MAX) throw unknown ?? error;
      if (isGenerated) name = { ...name, firstSentMs: startedMs, isFirstAttempt: false };
      await setTimeout(PAUSE_MS);
    }
  }
}
