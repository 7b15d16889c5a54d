import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { TIMEOUT_MS } from '../load/measure.ts';
import { connectHttp, isSuccess } from '../stores/http.ts';
import { CONNECTION, type Failure, type HttpAnswer, type HttpRequest } from '../stores/store.ts';

export interface Setting {
  readonly r: number;
  readonly w: number;
  /** Between the acknowledgement and the read. */
  readonly pauseMs?: number;
}

/** A write, and the read after it. */
export interface Trial {
  /** The write had no context, so its coordinator first read from a majority. */
  readonly isBlind: boolean;
  readonly writeMs: number;
  readonly pausedMs: number;
  readonly readMs: number;
  readonly isStale: boolean;
}

/** A key rests for this many trials, so that its last write has normally reached all replicas before the next one. */
const RESTING_KEYS = 300;
export const VALUE_BYTES = 100;

type Connection = Awaited<ReturnType<typeof connectHttp>>;

/**
 * Overwrites a key through a random node, and reads it through a random node once the write is acknowledged. Each value
 * is unique, and no two trials use a key at the same time, so a read is stale exactly if it lacks that value.
 */
export class Probe {
  private readonly resting: { readonly key: string; readonly context: string | undefined }[] = [];
  private readonly idle: readonly Connection[][];
  private readonly inFlight = new Set<Promise<unknown>>();
  private trials = 0;
  private isClosed = false;

  constructor(
    private readonly urls: readonly string[],
    private readonly bucket: string,
  ) {
    this.idle = urls.map(() => []);
  }

  async trial({ r, w, pauseMs = 0 }: Setting): Promise<Trial | Failure> {
    const rested = this.resting.length < RESTING_KEYS ? undefined : this.resting.shift();
    const [key, value] = [rested?.key ?? randomUUID(), randomUUID().padEnd(VALUE_BYTES, '.')];
    const context = this.trials++ % 2 === 0 ? rested?.context : undefined;
    const headers = context === undefined ? {} : { 'Causal-Context': context };
    const write = await this.send({ method: 'PUT', path: this.pathOf(key, `w=${w}`), headers, body: value });
    if (typeof write === 'string') return write;
    if (!isSuccess(write)) return `${write.status}`;
    const ackedMs = performance.now();
    if (pauseMs > 0) await pause(pauseMs);
    const pausedMs = performance.now() - ackedMs;
    const read = await this.read(key, r);
    this.resting.push({ key, context: /^causal-context: *(\S+)/im.exec(write.head)?.[1] });
    if (typeof read === 'string') return read;
    if (![200, 300, 404].includes(read.status)) return `${read.status}`;
    const isStale = !read.body.includes(value);
    return { isBlind: context === undefined, writeMs: write.ms, pausedMs, readMs: read.ms, isStale };
  }

  read(key: string, r: number): Promise<Timed | Failure> {
    return this.send({ method: 'GET', path: this.pathOf(key, `r=${r}`) });
  }

  /** Waits for the requests in flight, which could create a deleted bucket again. Later trials never end. */
  async close(): Promise<void> {
    this.isClosed = true;
    await Promise.all(this.inFlight);
    for (const connection of this.idle.flat()) connection.close();
  }

  /** Quorums are strict, because with fallbacks `r + w > n` guarantees nothing. */
  private pathOf(key: string, quorum: string): string {
    return `/v1/kv/${this.bucket}/${key}?${quorum}&sloppy=false`;
  }

  private send(request: HttpRequest): Promise<Timed | Failure> {
    if (this.isClosed) return new Promise(() => {});
    const response = this.sendTo(Math.floor(Math.random() * this.urls.length), request);
    this.inFlight.add(response);
    return response.finally(() => this.inFlight.delete(response));
  }

  private async sendTo(node: number, request: HttpRequest): Promise<Timed | Failure> {
    let connection = this.idle[node]?.pop();
    if (!connection?.isOpen()) connection = await connectHttp(this.urls[node] ?? '', TIMEOUT_MS).catch(() => undefined);
    if (connection === undefined) return CONNECTION;
    const startMs = performance.now();
    const response = await connection.ask(request);
    this.idle[node]?.push(connection);
    return typeof response === 'string' ? response : { ...response, ms: performance.now() - startMs };
  }
}

interface Timed extends HttpAnswer {
  readonly ms: number;
}
