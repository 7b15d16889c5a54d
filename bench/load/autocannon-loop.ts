import { once } from 'node:events';
import autocannon from 'autocannon';
import { requestOf } from '../stores/http.ts';
import {
  CONNECTION,
  type Failure,
  type HttpDialect,
  type SessionOptions,
  type Step,
  TIMEOUT,
} from '../stores/store.ts';
import type { Extent } from './loops.ts';
import type { DrawnOperation, OperationSource } from './operations.ts';
import type { Recorder } from './recorder.ts';

interface AutocannonLoad {
  readonly addresses: readonly string[];
  readonly connections: number;
  readonly dialect: HttpDialect;
  readonly session: SessionOptions;
}

/** Once a client has sent `responseMax` requests, it waits for the last response, and emits `done`. */
type Client = autocannon.Client & { responseMax?: number };

/** autocannon returns at its first sample after the last client is done. */
const SAMPLE_MS = 10;
/** Longer than any turn. autocannon's own deadline would abandon the requests in flight, which are the slowest. */
const DURATION_S = 86_400;
/** A timer may fire slightly before its time. */
const TIMER_SLACK_MS = 50;

/**
 * Runs one turn of a closed loop, on new connections. The figures go to the recorder, because autocannon's own have
 * whole milliseconds, judge a response by its status alone, and omit a request whose connection the server closes.
 */
export async function runAutocannon(
  load: AutocannonLoad,
  source: OperationSource,
  recorder: Recorder,
  { seconds = DURATION_S, requests = Number.POSITIVE_INFINITY, signal }: Extent,
): Promise<void> {
  const connections = Math.min(load.connections, requests);
  if (connections === 0 || signal?.aborted) return;
  const clients: Client[] = [];
  const finish = (): void => {
    for (const client of clients) client.responseMax = 1;
  };
  let left = requests;
  const next = (): DrawnOperation => {
    if (--left === 0) finish();
    return source.next();
  };
  const setupClient = (client: Client): void => {
    clients.push(client);
    drive(client, load, { ...source, next }, recorder);
  };
  // Its types do not know that it spreads the connections over a list of URLs.
  const urls: object = { url: [...load.addresses], sampleInt: SAMPLE_MS };
  const timeout = load.session.timeoutMs / 1000;
  const ended = autocannon({ url: '', ...urls, connections, timeout, duration: DURATION_S, setupClient });
  const timer = setTimeout(finish, 1000 * seconds);
  signal?.addEventListener('abort', finish);
  await recorder.turn(async () => void (await Promise.all(clients.map((client) => once(client, 'done')))));
  clearTimeout(timer);
  signal?.removeEventListener('abort', finish);
  await ended;
}

/** Draws each request of a connection when it is sent, and records how it ends. */
function drive(
  client: Client,
  { dialect, session }: AutocannonLoad,
  source: OperationSource,
  recorder: Recorder,
): void {
  let inFlight: { readonly operation: DrawnOperation; readonly step: Step; readonly sentMs: number } | undefined;
  const end = (failureOf: (step: Step, tookMs: number) => Failure | undefined): void => {
    if (inFlight === undefined) return;
    const { operation, step, sentMs } = inFlight;
    inFlight = undefined;
    // The first request is drawn before the turn, while autocannon sets up the other connections.
    const startMs = Math.max(sentMs, recorder.turnStartMs);
    const nowMs = performance.now();
    const failure = failureOf(step, nowMs - sentMs);
    source.ended(operation);
    if (failure === undefined) recorder.succeeded(nowMs - startMs, operation.kind);
    else recorder.failed(failure);
  };
  // A client goes on without a response only after a timeout or a broken connection.
  const endUnanswered = (): void =>
    end((_, tookMs) => (tookMs > session.timeoutMs - TIMER_SLACK_MS ? TIMEOUT : CONNECTION));
  client.once('done', endUnanswered);
  client.setRequests([
    {
      setupRequest(defaults) {
        endUnanswered();
        const operation = source.next();
        const [step, request] = requestOf(dialect, operation, session);
        inFlight = { operation, step, sentMs: performance.now() };
        // The default headers have the Content-Length of the previous request.
        return Object.assign(defaults, request, { headers: { ...request.headers } });
      },
      onResponse: (status, body) =>
        end((step) => dialect.failureOf(step, { status, head: '', body: Buffer.from(body) })),
    },
  ]);
}
