import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { TIMEOUT_MS } from '../load/measure.ts';
import { connectHttp, isSuccess } from '../stores/http.ts';
import { CONNECTION, type Failure, type HttpAnswer, type HttpRequest } from '../stores/store.ts';

export interface Setting {
  readonly r: number;
  readonly w: number;
  readonly sloppy: boolean;
  /** Between the acknowledgement and the read. */
  readonly pauseMs?: number;
}

/** How a write learns what it replaces: from a majority, from one replica (`r=1`), or from its context. */
const WRITE_KINDS = ['contextWrite', 'blindWrite', 'r1Write'] as const;
export type WriteKind = (typeof WRITE_KINDS)[number];

/** A write, and the read after it. Each has its latency in ms, or the reason why it failed. */
export interface Trial {
  readonly kind: WriteKind;
  readonly write: number | Failure;
  readonly pausedMs: number;
  readonly read: number | Failure;
  /** Undefined unless both have succeeded. */
  readonly isStale: boolean | undefined;
}

export const failuresOf = ({ write, read }: Trial): readonly Failure[] =>
  [write, read].filter((outcome) => typeof outcome === 'string');

/** A key rests for this many trials, so that its last write has normally reached all replicas before the next one. */
const RESTING_KEYS = 300;
export const VALUE_BYTES = 100;

type Connection = Awaited<ReturnType<typeof connectHttp>>;

/**
 * Overwrites a key through a random node, and reads it through a random node once the write is acknowledged. Each value
 * is unique, and no two trials use a key at the same time, so a read is stale exactly if it lacks that value.
 *
 * A key whose write has failed is still read, and used again. Otherwise only keys with all their owners up would remain.
 */
export class Probe {
  private readonly resting: { readonly key: string; readonly context: string | undefined }[] = [];
  private readonly idle = new Map<string, Connection[]>();
  private readonly inFlight = new Set<Promise<unknown>>();
  private trials = 0;
  private isClosed = false;

  /** `urls` returns the nodes that are up. */
  constructor(
    private readonly urls: () => readonly string[],
    private readonly bucket: string,
  ) {}

  async trial({ r, w, sloppy, pauseMs = 0 }: Setting): Promise<Trial> {
    const rested = this.resting.length < RESTING_KEYS ? undefined : this.resting.shift();
    const [key, value] = [rested?.key ?? randomUUID(), randomUUID().padEnd(VALUE_BYTES, '.')];
    const next = WRITE_KINDS[this.trials++ % WRITE_KINDS.length];
    const context = next === 'contextWrite' ? rested?.context : undefined;
    const kind = next === 'r1Write' ? next : context === undefined ? 'blindWrite' : 'contextWrite';
    const headers = context === undefined ? {} : { 'Causal-Context': context };
    const path = this.pathOf(key, `w=${w}&sloppy=${sloppy}${kind === 'r1Write' ? '&r=1' : ''}`);
    const write = await this.send({ method: 'PUT', path, headers, body: value }, isSuccess);
    const ackedMs = performance.now();
    if (pauseMs > 0) await pause(pauseMs);
    const pausedMs = performance.now() - ackedMs;
    const read = await this.read(key, r, sloppy);
    const isAcked = typeof write !== 'string';
    this.resting.push({ key, context: isAcked ? /^causal-context: *(\S+)/im.exec(write.head)?.[1] : rested?.context });
    const isStale = isAcked && typeof read !== 'string' ? !read.body.includes(value) : undefined;
    return { kind, write: outcomeOf(write), pausedMs, read: outcomeOf(read), isStale };
  }

  read(key: string, r: number, sloppy = false): Promise<Timed | Failure> {
    const path = this.pathOf(key, `r=${r}&sloppy=${sloppy}`);
    return this.send({ method: 'GET', path }, ({ status }) => [200, 300, 404].includes(status));
  }

  /** Waits for the requests in flight, which could create a deleted bucket again. Later trials never end. */
  async close(): Promise<void> {
    this.isClosed = true;
    await Promise.all(this.inFlight);
    for (const connection of [...this.idle.values()].flat()) connection.close();
  }

  private pathOf(key: string, query: string): string {
    return `/v1/kv/${this.bucket}/${key}?${query}`;
  }

  private async send(
    request: HttpRequest,
    isServed: (answer: HttpAnswer) => boolean,
    url = anyOf(this.urls()),
  ): Promise<Timed | Failure> {
    if (this.isClosed) return new Promise(() => {});
    const sent = this.sendTo(url, request);
    this.inFlight.add(sent);
    const response = await sent.finally(() => this.inFlight.delete(sent));
    return typeof response === 'string' || isServed(response) ? response : `${response.status}`;
  }

  private async sendTo(url: string, request: HttpRequest): Promise<Timed | Failure> {
    const idle = this.idle.get(url) ?? [];
    this.idle.set(url, idle);
    let connection = idle.pop();
    if (!connection?.isOpen()) connection = await connectHttp(url, TIMEOUT_MS).catch(() => undefined);
    if (connection === undefined) return CONNECTION;
    const startMs = performance.now();
    const response = await connection.ask(request);
    idle.push(connection);
    return typeof response === 'string' ? response : { ...response, ms: performance.now() - startMs };
  }
}

const anyOf = (urls: readonly string[]): string => urls[Math.floor(Math.random() * urls.length)] ?? '';

const outcomeOf = (response: Timed | Failure): number | Failure =>
  typeof response === 'string' ? response : response.ms;

interface Timed extends HttpAnswer {
  readonly ms: number;
}
