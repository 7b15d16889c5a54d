import { buffer } from 'node:stream/consumers';
import { ClientError } from '../client-error.ts';
import { ConnectionPool } from '../http/connection-pool.ts';
import { reasonOf } from '../http/reason-of.ts';
import { StreamedRequest } from '../http/streamed-request.ts';
import { HealthProbe } from '../routing/health-probe.ts';
import type { Credentials } from './credentials.ts';
import { Deadline } from './deadline.ts';
import { problemOf } from './response.ts';

export interface OpenStream {
  readonly headers: ReadonlyMap<string, string>;
  readonly body: AsyncIterable<Uint8Array>;
}

export interface StreamOptions {
  readonly document?: object;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** How long the node may be silent before it is probed. */
  readonly silenceMs?: number;
  /** How long it may hang after that. */
  readonly hangMsMax?: number;
  /** The timeout for the head and for each chunk of the body, even if the node is alive. Default: none. */
  readonly waitMsMax?: number;
}

const notBusy = (): number => 0;

/**
 * Opens a response whose body is read as it arrives, from this node alone. Errors: {@link ClientError}, also for a
 * problem document; the reason of `signal`. If the connection breaks later, or the node hangs, the body throws.
 */
export async function openStream(
  url: string,
  target: string,
  signal: AbortSignal,
  credentials?: Credentials,
  { document, headers: given, silenceMs = 1000, hangMsMax = 10_000, waitMsMax }: StreamOptions = {},
): Promise<OpenStream> {
  signal.throwIfAborted();
  const connections = new ConnectionPool(url, credentials);
  const probe = new HealthProbe(connections, () => {});
  const headers = { ...given, connection: 'close' };
  const message =
    document === undefined
      ? { method: 'GET', target, headers }
      : {
          method: 'POST',
          target,
          headers: { ...headers, 'content-type': 'application/json' },
          body: Buffer.from(JSON.stringify(document)),
        };
  const sent = new StreamedRequest(connections, message, probe);
  const abort = (): void => sent.cancel(signal.reason);
  signal.addEventListener('abort', abort);
  const giveUp = (why: string): void => sent.cancel(new Error(why));
  const unwatch = probe.watch(silenceMs, notBusy, (silentMs) => {
    if (silentMs > hangMsMax) giveUp('the node hangs');
  });
  const end = (): void => {
    unwatch();
    signal.removeEventListener('abort', abort);
  };
  const onTimeout = (): void => giveUp('the node stopped responding');
  const timed: Timed = async (next) => {
    const deadline = waitMsMax === undefined ? undefined : new Deadline(waitMsMax);
    deadline?.onExpiry(onTimeout);
    try {
      return await next;
    } finally {
      deadline?.removeListener(onTimeout);
      deadline?.end();
    }
  };
  try {
    const { status, headers } = await timed(sent.head);
    if (status !== 200) throw problemOf({ status, headers, body: await buffer(sent.body), url, isWrite: false });
    return { headers, body: bodyOf(sent.body, timed, probe, end) };
  } catch (error) {
    end();
    signal.throwIfAborted();
    if (error instanceof ClientError) throw error;
    const kind = sent.isSent
      ? { code: 'no-answer', title: 'No answer' }
      : { code: 'unreachable', title: 'Cannot connect' };
    throw new ClientError({ ...kind, detail: `${url} (${reasonOf(error)})` }, { cause: error });
  }
}

/** Limits the wait for the node. The reader's own time between two chunks does not count. */
type Timed = <Result>(next: Promise<Result>) => Promise<Result>;

async function* bodyOf(
  incoming: AsyncIterable<Uint8Array>,
  timed: Timed,
  probe: HealthProbe,
  end: () => void,
): AsyncGenerator<Uint8Array, void> {
  const chunks = incoming[Symbol.asyncIterator]();
  try {
    for (;;) {
      const next = await timed(chunks.next());
      if (next.done) return;
      probe.heard();
      yield next.value;
    }
  } finally {
    end();
    // Closes the connection if the reader leaves.
    await chunks.return?.();
  }
}
