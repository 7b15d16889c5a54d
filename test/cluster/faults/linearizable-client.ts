import { Agent } from 'node:http';
import { setTimeout as wait } from 'node:timers/promises';
import type { Condition } from '../../simulator/linearizability/linearizable-register.ts';
import type { Dice } from '../../simulator/world/chance.ts';
import { askAlone, askInBatch, type KeyAnswer, type KeyRequest } from './key-request.ts';
import type {
  Attempt,
  LinearizableHistory,
  LinearizableKeys,
  LinearizableWrite,
  Outcome,
  Shown,
} from './linearizable-history.ts';
import { isRefusal, outcomeOfError, type Serving } from './store-client.ts';

export interface LinearizableClientDeps {
  readonly cluster: Serving;
  readonly keys: LinearizableKeys;
  readonly dice: Dice;
  readonly nowMs: () => number;
  /** Answers that no fault explains. */
  readonly surprised: (text: string) => void;
}

/** The bucket refuses conflicts. */
export const LINEARIZABLE_BUCKET = 'agreed';

const THINK_MS_MAX = 10;
/** After a request that failed: the next one would, too. */
const PAUSE_MS_MAX = 100;
/** Writes are given as little as this, so that many break off at any step. */
const TIMEOUT_MS_MIN = 3;
const TIMEOUT_MS_MAX = 2000;
/** Most reads have time to be answered: only answers can be wrong. */
const READ_MS_MIN = 200;
/** Some clients wait longer than the request's deadline, and others give up as soon as it is over. */
const PATIENCE_MS = 1000;
const ATTEMPTS_MAX = 4;
const TTL_S_MAX = 3;
const LARGE_BYTES = 20_000;
/** All levels but `1` and `one`, which promise less. */
const READS = ['', '', '', 'r=quorum', 'r=quorum', 'r=2', 'r=local_quorum', 'r=all', 'r=each_quorum'];

type Role = 'read' | 'put' | 'create' | 'replace' | 'swap' | 'delete' | 'delete this';
const ROLES: readonly Role[] = ['read', 'read', 'read', 'read', 'put', 'put', 'swap', 'swap', 'create', 'replace'];
const ROLES_WITH_DELETES: readonly Role[] = [...ROLES, 'create', 'delete', 'delete this'];

/** The names of a value, and the write that made it. */
type Known = Shown & { readonly id: string; readonly etag: string };

/** One client of keys that are linearizable. It sends one request after another, each to a node drawn at random. */
export class LinearizableClient {
  private readonly agent = new Agent({ keepAlive: true });
  private readonly known = new Map<LinearizableHistory, Known>();
  private written = 0;

  constructor(
    private readonly name: string,
    private readonly deps: LinearizableClientDeps,
  ) {}

  async run(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      const { isKept } = await this.turn();
      // Reads most often go wrong while a value is being replaced, so there one always is.
      await wait(isKept ? 0 : this.deps.dice.next() * THINK_MS_MAX);
    }
    this.close();
  }

  close(): void {
    this.agent.destroy();
    this.known.clear();
  }

  private async turn(): Promise<LinearizableHistory> {
    const { dice, keys } = this.deps;
    const history = keys.at(dice.next());
    const role = dice.pick(history.isKept ? ROLES : ROLES_WITH_DELETES);
    if (role === 'read') await this.read(history, this.anyNode(), this.readMs());
    else if (role === 'swap' || role === 'delete this') await this.change(history, role === 'delete this');
    else await this.write(history, role === 'delete', CONDITION_OF[role]);
    return history;
  }

  /** Changes the value that the client knows, which may be outdated. */
  private async change(history: LinearizableHistory, isDelete: boolean): Promise<void> {
    const { dice } = this.deps;
    if (dice.chance(0.7)) await this.read(history, this.anyNode(), this.readMs());
    const known = this.known.get(history);
    if (known !== undefined) await this.write(history, isDelete, { is: known.id }, known.etag);
  }

  /** Whether it was answered. */
  async read(history: LinearizableHistory, node: string, timeoutMs: number): Promise<boolean> {
    const { cluster, dice, nowMs, keys } = this.deps;
    const known = this.known.get(history);
    const isHead = dice.chance(0.1);
    const request: KeyRequest = {
      op: 'get',
      key: history.key,
      query: dice.pick(cluster.ids.length > 1 ? READS : READS.filter((query) => query !== 'r=2')),
      ...(known !== undefined && dice.chance(0.2) && { ifNoneMatch: known.etag }),
    };
    const startMs = nowMs();
    const answer = await this.ask(node, request, timeoutMs, isHead).catch(() => undefined);
    const shown = answer === undefined ? undefined : this.shownBy(answer);
    keys.count(`get ${shown === undefined ? 'failed' : 'answered'}`);
    if (shown === undefined) {
      await this.pause();
      return false;
    }
    history.reads.push({ client: this.name, node, startMs, endMs: nowMs(), shown });
    this.remember(history, shown);
    return true;
  }

  private shownBy(answer: KeyAnswer): Shown | undefined {
    if (answer.status === 404) return { id: null };
    if (answer.status === 200 || answer.status === 304) return namesIn(answer);
    if (![429, 503, 504].includes(answer.status)) this.deps.surprised(`a read was answered ${answer.text}`);
    return undefined;
  }

  private async write(
    history: LinearizableHistory,
    isDelete: boolean,
    condition: Condition,
    etag?: string,
  ): Promise<void> {
    const { dice, keys } = this.deps;
    const id = `${this.name}-${this.written++}`;
    const ttlS = !isDelete && !history.isKept && dice.chance(0.1) ? dice.whole(1, TTL_S_MAX) : undefined;
    const write: LinearizableWrite = {
      ...{ id, client: this.name, isDelete, condition, ttlMs: ttlS === undefined ? undefined : ttlS * 1000 },
      attempts: [],
    };
    const options = [ttlS === undefined ? '' : `ttl=${ttlS}s`, !isDelete && dice.chance(0.5) ? 'returnvalue=true' : ''];
    const request: KeyRequest = {
      ...{ op: isDelete ? 'delete' : 'put', key: history.key, query: options.filter((one) => one !== '').join('&') },
      ...(!isDelete && { value: `${id} ${'x'.repeat(dice.chance(0.02) ? LARGE_BYTES : 0)}` }),
      ...(condition === 'absent' && { ifNoneMatch: '*' }),
      ...(condition !== 'absent' && condition !== 'always' && { ifMatch: etag ?? '*' }),
      idempotencyKey: id,
    };
    history.writes.push(write);
    for (let left = dice.whole(1, ATTEMPTS_MAX); left > 0; left--) {
      const attempt = await this.attempt(request, write.attempts[0]);
      write.attempts.push(attempt);
      keys.count(`${isDelete ? 'delete' : 'put'} ${attempt.outcome}`);
      if (attempt.outcome === 'refused') await this.pause();
      if (attempt.shown !== undefined) this.remember(history, attempt.shown);
      if (attempt.outcome === 'acknowledged' || attempt.outcome === 'unmet') break;
    }
  }

  private async attempt(request: KeyRequest, first: Attempt | undefined): Promise<Attempt> {
    const [node, timeoutMs, startMs] = [this.anyNode(), this.timeoutMs(), this.deps.nowMs()];
    const age = first === undefined ? {} : { idempotencyAge: Math.ceil(startMs - first.startMs) };
    const answer = await this.ask(node, { ...request, ...age }, timeoutMs).catch((error: unknown) => error);
    const endMs = this.deps.nowMs();
    const sent = { node, timeoutMs, startMs, endMs };
    if (!isAnswer(answer)) {
      const outcome = isRefusal(answer) ? 'refused' : 'unanswered';
      return { ...sent, outcome, shown: undefined, answer: String(answer) };
    }
    const outcome = this.outcomeOf(answer);
    if (outcome !== 'acknowledged' && outcome !== 'unmet')
      return { ...sent, outcome, shown: undefined, answer: answer.text };
    // Without the value, the names in the answer to a write that was carried out are its own.
    const value = outcome === 'acknowledged' ? (answer.value ?? request.value) : answer.value;
    return { ...sent, outcome, shown: answer.etag === undefined ? undefined : namesIn({ ...answer, value }) };
  }

  private outcomeOf(answer: KeyAnswer): Outcome {
    if (answer.status === 200 || answer.status === 204) return 'acknowledged';
    if (answer.status === 412) return 'unmet';
    const outcome = outcomeOfError(answer.status, answer);
    if (outcome === undefined) this.deps.surprised(`a write was answered ${answer.text}`);
    return outcome ?? 'unknown';
  }

  private remember(history: LinearizableHistory, { id, etag, fence }: Shown): void {
    if (typeof id === 'string' && etag !== undefined) this.known.set(history, { id, etag, fence });
  }

  private ask(node: string, request: KeyRequest, timeoutMs: number, isHead = false): Promise<KeyAnswer> {
    const { dice, cluster } = this.deps;
    const withinMs = timeoutMs + (dice.chance(0.7) ? PATIENCE_MS : 0);
    const way = { port: cluster.httpPort(node), bucket: LINEARIZABLE_BUCKET, agent: this.agent, withinMs };
    const query = `timeout=${timeoutMs}ms${request.query === '' ? '' : `&${request.query}`}`;
    // Reads have no conditions there.
    const isOfBatch = !isHead && dice.chance(0.2) && !(request.op === 'get' && request.ifNoneMatch !== undefined);
    return isOfBatch ? askInBatch(way, { ...request, query }) : askAlone(way, { ...request, query }, isHead);
  }

  private anyNode(): string {
    return this.deps.dice.pick(this.deps.cluster.ids);
  }

  private pause(): Promise<void> {
    return wait(this.deps.dice.next() * PAUSE_MS_MAX);
  }

  private readMs(): number {
    return this.deps.dice.chance(0.2) ? this.timeoutMs() : this.deps.dice.whole(READ_MS_MIN, TIMEOUT_MS_MAX);
  }

  /** As many between 3 and 30 ms as between 200 and 2,000. */
  private timeoutMs(): number {
    return Math.round(TIMEOUT_MS_MIN * (TIMEOUT_MS_MAX / TIMEOUT_MS_MIN) ** this.deps.dice.next());
  }
}

const CONDITION_OF = { put: 'always', create: 'absent', replace: 'present', delete: 'always' } as const;

function namesIn({ value, etag, fence }: Pick<KeyAnswer, 'value' | 'etag' | 'fence'>): Shown {
  return { id: value?.split(' ')[0], etag, fence };
}

function isAnswer(answer: unknown): answer is KeyAnswer {
  return typeof answer === 'object' && answer !== null && 'text' in answer;
}
