import { Agent } from 'node:http';
import { setTimeout as wait } from 'node:timers/promises';
import { parseDot } from '../../../src/core/causality/dot.ts';
import { type DotSet, hasDot } from '../../../src/core/causality/dot-set.ts';
import { openContext, TOKEN_MAC_BYTES } from '../../../src/core/contexts/context-token.ts';
import { objectKey } from '../../../src/core/ids.ts';
import type { WriteExplanation } from '../../../src/replication/coordinator/explanation.ts';
import type { Dice } from '../../simulator/world/chance.ts';
import { type Answer, headerOf, jsonOf, type Sent, send } from '../support/http-request.ts';
import type { RealCluster } from '../support/real-cluster.ts';
import type { Ledger, OpenWrite, Outcome, SharedKeys, Told } from './ledger.ts';

/** What a client knows of a key: the context to send, and the writes that it was shown with it. */
interface Known {
  readonly context: string;
  readonly seen: readonly string[];
}

/** The nodes that clients know. */
export type Serving = Pick<RealCluster, 'ids' | 'httpPort'>;

export interface ClientDeps {
  readonly cluster: Serving;
  readonly ledger: Ledger;
  readonly dice: Dice;
  readonly shared: SharedKeys;
  /** Answers that no fault explains. */
  readonly surprised: (text: string) => void;
  /** Given: what fails is sent once more, to another node, and this is told when that fails too. */
  readonly failedTwice?: (text: string) => void;
  /** What writes demand that may go to fallbacks. Left out: one of both. */
  readonly w?: Quorum;
}

export type Quorum = 'one' | 'quorum';

/** Shared keys per role and quorum. */
const KEYS = 6;
const THINK_MS_MAX = 40;
/** The longest time that a request is given at first. */
export const REQUEST_MS_MAX = 2000;
const RETRY_MS = 100;
/** A busy machine may take longer than the time above. What fails twice then has another reason. */
export const RETRY_MS_MAX = 20_000;
/**
 * A client gives up so much later than a request's deadline: what it asked a node that stands still remains unknown.
 */
const GIVE_UP_MS = 1000;
const REMEMBERED = 50;
const LARGE_BYTES = 20_000;

export const BUCKET = 'faults';

/**
 * One client, which sends one request after another to nodes drawn at random.
 *
 * Shared keys have roles: `rmw` keys are read and then written with what was read, `blind` keys written and deleted
 * without a context, `mixed` keys both. Half of each are strict: owners alone count. Their writes ask how they were
 * served, so that the ledger knows what the blind ones replaced. `once` keys are written a single time, and some of
 * them deleted.
 */
export class StoreClient {
  private readonly agent = new Agent({ keepAlive: true });
  private readonly known = new Map<string, Known>();
  private readonly onceKeys: string[] = [];
  private written = 0;
  private lastAsked = '';

  constructor(
    private readonly name: string,
    private readonly deps: ClientDeps,
  ) {}

  async run(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      await this.turn();
      await wait(this.deps.dice.next() * THINK_MS_MAX);
    }
    this.agent.destroy();
  }

  private async turn(): Promise<void> {
    const { dice } = this.deps;
    const role = dice.pick(['rmw', 'rmw', 'rmw', 'blind', 'blind', 'mixed', 'mixed', 'mixed', 'once', 'once']);
    if (role === 'once') return this.once();
    const key = this.deps.shared.at(`${role}-${dice.pick(['strict', 'sloppy'])}-${dice.whole(1, KEYS)}`);
    const isBlind = role === 'blind' || (role === 'mixed' && dice.chance(0.3));
    if (isBlind) await (dice.chance(0.2) ? this.write(key, 'delete') : this.write(key, 'put'));
    else await this.readAndWrite(key);
    if (dice.chance(0.3)) await this.read(key);
  }

  /** Sometimes with what an earlier answer told, which may be outdated by now: then the write is a sibling. */
  private async readAndWrite(key: string): Promise<void> {
    const { dice } = this.deps;
    const remembered = this.known.get(key);
    const known = remembered !== undefined && dice.chance(0.3) ? remembered : await this.read(key);
    if (known !== undefined) await this.write(key, dice.chance(0.15) ? 'delete' : 'put', known);
  }

  private async once(): Promise<void> {
    const { dice } = this.deps;
    const oldest = this.onceKeys[0];
    if (oldest === undefined || dice.chance(0.7)) {
      const key = `once-${dice.pick(['strict', 'sloppy'])}-${this.name}-${this.written}`;
      await this.write(key, 'put');
      if (this.known.has(key) && dice.chance(0.5)) this.onceKeys.push(key);
    } else {
      const known = dice.chance(0.5) ? await this.read(oldest) : this.known.get(oldest);
      if (known === undefined) return;
      await this.write(oldest, 'delete', known);
      this.onceKeys.shift();
    }
  }

  private async read(key: string, isRetry = false): Promise<Known | undefined> {
    const strict = isStrict(key);
    const ended = this.deps.ledger.beginRead(strict, key);
    const query = `r=quorum${strict ? '' : '&sloppy=true'}`;
    const answer = await this.ask(key, query, {}, isRetry).catch((error: Error) => error);
    const known = isAnswer(answer) ? this.shownBy(answer) : undefined;
    ended(known?.seen);
    if (known !== undefined) this.remember(key, known);
    else if (this.triesAgain(`GET ${key}`, answer, isRetry)) return this.read(key, true);
    return known;
  }

  private shownBy(answer: Answer): Known | undefined {
    if (isShowing(answer)) return { context: headerOf(answer, 'causal-context'), seen: shownIds(answer) };
    if (![429, 503, 504].includes(answer.status)) this.deps.surprised(describe('GET', answer));
    return undefined;
  }

  private async write(key: string, kind: 'put' | 'delete', known?: Known, isRetry = false): Promise<void> {
    const { ledger, dice } = this.deps;
    const id = `${this.name}-${this.written++}`;
    const write: OpenWrite = { id, key, kind, isBlind: known === undefined, seen: known?.seen ?? [] };
    const strict = isStrict(key);
    const quorum = strict ? 'w=quorum' : `w=${this.deps.w ?? dice.pick(['one', 'quorum'])}&sloppy=true`;
    const query = isShared(key) ? `${quorum}&explain=true` : quorum;
    const method = kind === 'put' ? 'PUT' : 'DELETE';
    const sent: Sent = {
      method,
      ...(known !== undefined && { headers: { 'Causal-Context': known.context } }),
      ...(kind === 'put' && { body: textOf(write, dice.chance(0.02) ? LARGE_BYTES : 0) }),
    };
    const ended = ledger.beginWrite(strict, write);
    const answer = await this.ask(key, query, sent, isRetry).catch((error: unknown) => error);
    const outcome = outcomeOf(answer);
    const isTold = outcome === 'acknowledged' && isAnswer(answer) && isShared(key);
    ended(outcome ?? 'unknown', isTold ? toldBy(answer) : undefined);
    if (write.isBlind && isShared(key) && (outcome ?? 'unknown') === 'unknown') this.deps.shared.leave(key);
    if (outcome === undefined && isAnswer(answer)) this.deps.surprised(describe(method, answer));
    if (outcome !== 'acknowledged' || !isAnswer(answer)) {
      // A write of its own, since the first may have been carried out.
      if (this.triesAgain(`${method} ${key}`, answer, isRetry)) await this.write(key, kind, known, true);
      return;
    }
    const seen = kind === 'put' ? [...write.seen, id] : write.seen;
    this.remember(key, { context: headerOf(answer, 'causal-context'), seen });
  }

  private remember(key: string, known: Known): void {
    this.known.delete(key);
    this.known.set(key, known);
    const [oldest] = this.known.keys();
    if (this.known.size > REMEMBERED && oldest !== undefined) this.known.delete(oldest);
  }

  private triesAgain(request: string, failure: unknown, isRetry: boolean): boolean {
    const { failedTwice } = this.deps;
    if (isRetry) failedTwice?.(`${this.lastAsked}: ${describe(request, failure)}`);
    return failedTwice !== undefined && !isRetry;
  }

  /**
   * A retry goes to another node, and is given all the time that there is. Like a load balancer, it passes over nodes
   * that have ended.
   */
  private async ask(key: string, query: string, sent: Sent, isRetry: boolean): Promise<Answer> {
    const { cluster, dice } = this.deps;
    // The other nodes may not have noticed yet that one has died.
    if (isRetry) await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    const timeoutMs = isRetry ? RETRY_MS_MAX : REQUEST_MS_MAX / dice.pick([4, 2, 1]);
    this.lastAsked = dice.pick(cluster.ids.filter((id) => !isRetry || id !== this.lastAsked));
    const port = cluster.httpPort(this.lastAsked);
    const options = { ...sent, agent: this.agent, withinMs: timeoutMs + GIVE_UP_MS };
    try {
      return await send(port, `/v1/kv/${BUCKET}/${key}?${query}&timeout=${timeoutMs}ms`, options);
    } catch (error) {
      if (isRetry && isRefusal(error)) return this.ask(key, query, sent, isRetry);
      throw error;
    }
  }
}

/** Where the key's own name says so, owners alone count in each of its requests. */
function isStrict(key: string): boolean {
  return key.includes('-strict-');
}

/** Whether more than one client writes the key. */
export function isShared(key: string): boolean {
  return !key.startsWith('once-');
}

/** The value names the write and what its client had seen. */
function textOf({ id, seen }: OpenWrite, bytes: number): string {
  return JSON.stringify({ id, seen, filler: 'x'.repeat(bytes) });
}

/** Whether the answer of a read shows what is there: one value, several, or nothing. */
export function isShowing({ status }: Answer): boolean {
  return status === 200 || status === 300 || status === 404;
}

/** The writes whose values an answer shows. */
export function shownIds(answer: Answer): readonly string[] {
  if (answer.status === 404) return [];
  if (answer.status === 200) return [idOf(answer.body.toString())];
  const { siblings } = jsonOf(answer);
  if (!Array.isArray(siblings)) throw new Error(`expected siblings, got ${answer.body}`);
  return siblings.map(({ value }: { value: string }) => idOf(value));
}

/** A value that is none of ours is an id that nobody has written: the checker finds it. */
function idOf(value: string): string {
  const [, id] = /^\{"id":"([^"]+)","seen":\[/.exec(value) ?? [];
  return id ?? `something else: ${value.slice(0, 100)}`;
}

/**
 * What a write's answer, or the error instead of one, says of it; undefined when it should not have been such an
 * answer.
 */
function outcomeOf(answer: unknown): Outcome | undefined {
  if (!isAnswer(answer)) return isRefusal(answer) ? 'refused' : 'unknown';
  if (answer.status === 204 || answer.status === 200) return 'acknowledged';
  return outcomeOfError(answer.status, jsonOf(answer));
}

/** What an error says of the write that it answers; undefined when no fault explains it. */
export function outcomeOfError(
  status: number,
  { outcome, code }: { readonly outcome?: unknown; readonly code?: unknown },
): 'unknown' | 'refused' | undefined {
  if (status === 504 && outcome === 'unknown') return 'unknown';
  // What was refused before it came to the store has no outcome.
  const isRefused =
    outcome === 'not_applied' || (outcome === undefined && (code === 'not-ready' || code === 'overloaded'));
  return isRefused && [409, 429, 503].includes(status) ? 'refused' : undefined;
}

/** Whether nothing was sent, since nobody listens there. */
export function isRefusal(error: unknown): boolean {
  return (error as { code?: unknown }).code === 'ECONNREFUSED';
}

function isAnswer(answer: unknown): answer is Answer {
  return typeof answer === 'object' && answer !== null && 'status' in answer;
}

function describe(request: string, answer: unknown): string {
  if (!isAnswer(answer)) return `${request} failed: ${answer}`;
  return `${request} was answered ${answer.status}: ${answer.body.toString().slice(0, 1000)}`;
}

interface Explained {
  readonly dot: string;
  /** Absent if the write has read nothing. */
  readonly read?: WriteExplanation['read'];
  readonly coordinators: WriteExplanation['coordinators'];
  readonly replicas: readonly { readonly node: string; readonly fallback?: true; readonly durableMs?: number }[];
}

/** What the answer to an acknowledged write tells of it, when it was asked for with `explain=true`. */
function toldBy(answer: Answer): Told {
  const { dot, read = [], coordinators, replicas } = jsonOf(answer) as unknown as Explained;
  const coordinator = coordinators.at(-1)?.node;
  if (coordinator === undefined) throw new Error(`nobody coordinated it: ${answer.body}`);
  const heldBy = replicas.filter(({ fallback, durableMs }) => fallback !== true && durableMs !== undefined);
  const fixedMs = coordinators[0]?.askedMs ?? 0;
  const readFrom = read.filter(({ answeredMs = Number.POSITIVE_INFINITY }) => answeredMs <= fixedMs);
  const context = contextIn(headerOf(answer, 'causal-context'));
  const includes = (name: string): boolean => {
    const other = parseDot(name);
    return other !== undefined && hasDot(context, other);
  };
  return {
    dot,
    covered: { includes },
    coordinator,
    heldBy: heldBy.map(({ node }) => node),
    readFrom: readFrom.map(({ node }) => node),
  };
}

/** Clients cannot look into a context. The test can, and takes its seal as it is. */
export function contextIn(token: string): DotSet {
  const seal = Buffer.from(token, 'base64url').subarray(-TOKEN_MAC_BYTES).toString('latin1');
  const context = openContext(objectKey('', ''), token, () => seal)?.context;
  if (context === undefined) throw new Error(`not a context: ${token}`);
  return context;
}
