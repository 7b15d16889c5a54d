import { EventEmitter, once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import autocannon from 'autocannon';
import { operatorAt } from '../cluster/operator.ts';
import { CONNECTION, type HttpDialect, type SessionOptions, TIMEOUT } from '../stores/store.ts';
import type { OperationSource } from './operations.ts';
import type { Recorder } from './recorder.ts';

/** How late a timer of autocannon's may be. */
const DEADLINE_SLACK_MS = 500;
/** autocannon stops at its next sample. */
const SAMPLE_MS = 20;
/** Longer than any turn, which stops autocannon itself. */
const DURATION_S = 86_400;
const REQUESTS_MAX = 32_000;
/** autocannon holds every request as bytes, the value included. */
const REQUEST_BYTES_MAX = 256 * 1024 * 1024;
const REQUEST_OVERHEAD_BYTES = 1000;

/**
 * Runs one turn of a closed loop, with one autocannon for each member. It is meant for members that stay up, since
 * autocannon connects again without a pause. Responses are told apart by their status alone.
 */
export async function runAutocannon(
  { addresses, connections }: { readonly addresses: readonly string[]; readonly connections: number },
  dialect: HttpDialect,
  { read, write, nextValue, timeoutMs }: SessionOptions,
  source: OperationSource,
  recorder: Recorder,
  seconds: number,
): Promise<void> {
  const operator = operatorAt(addresses[0] ?? '');
  const draw = (): autocannon.Request => {
    const { kind, key } = source.next();
    const request = kind === 'read' ? dialect.read(key, read) : dialect.write(key, nextValue(), write);
    return { ...request, headers: { ...operator?.headers, ...request.headers } };
  };
  const bytesEach = nextValue().base64.length + REQUEST_OVERHEAD_BYTES;
  const length = Math.max(1, Math.floor(Math.min(REQUESTS_MAX, REQUEST_BYTES_MAX / bytesEach) / connections));
  const setupClient = (client: autocannon.Client): void => client.setRequests(Array.from({ length }, draw));
  const trust = operator && { tlsOptions: { ca: operator.ca } };
  const runs = addresses.flatMap((url, i) => {
    const share = Math.floor((connections + i) / addresses.length);
    const options = { url, connections: share, duration: DURATION_S, timeout: timeoutMs / 1000, setupClient, ...trust };
    return share === 0 ? [] : [withEnd({ ...options, ...{ sampleInt: SAMPLE_MS } })];
  });
  await Promise.all(runs.map(({ instance }) => new Promise<void>((started) => instance.on('start', () => started()))));
  await recorder.turn(async (turnMs) => {
    const endMs = turnMs + 1000 * seconds;
    const answered = new Set<autocannon.Client>();
    const late = new AbortController();
    for (const { instance } of runs) {
      instance.on('response', (client, status, _bytes, latencyMs) => {
        const nowMs = performance.now();
        // The turn is over once each connection has the response to its last request of the turn.
        if (nowMs >= endMs && answered.add(client).size === connections) late.abort();
        // The first requests have waited while the others were drawn.
        const startMs = Math.max(turnMs, nowMs - latencyMs);
        // 300: a value of Quorate's, and its siblings.
        if (status >= 200 && status <= 300) recorder.succeeded(startMs, nowMs - startMs);
        else recorder.failed(startMs, `${status}`);
      });
      // It does not say when a request began whose connection broke.
      instance.on('reqError', (error: Error) => {
        const isLate = error.message === 'request timed out';
        const startMs = Math.max(turnMs, performance.now() - (isLate ? timeoutMs : 0));
        if (startMs < endMs) recorder.failed(startMs, isLate ? TIMEOUT : CONNECTION);
      });
    }
    await pause(1000 * seconds + timeoutMs + DEADLINE_SLACK_MS, undefined, { signal: late.signal }).catch(() => {});
    for (const { instance } of runs) instance.stop();
    await Promise.all(runs.map(({ ended }) => ended));
  });
}

function withEnd(options: autocannon.Options): { instance: autocannon.Instance; ended: Promise<unknown> } {
  const ends = new EventEmitter();
  const ended = once(ends, 'end');
  return { instance: autocannon(options, (error) => ends.emit(error ? 'error' : 'end', error)), ended };
}
