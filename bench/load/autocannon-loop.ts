import { EventEmitter, once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import autocannon from 'autocannon';
import { operatorAt } from '../cluster/operator.ts';
import { CONNECTION, type HttpDialect, type SessionOptions, TIMEOUT } from '../stores/store.ts';
import type { OperationSource } from './operations.ts';
import type { Recorder } from './recorder.ts';

/** How late a timer of autocannon's may be. */
const DEADLINE_SLACK_MS = 500;
const REQUESTS_MAX = 32_000;
/** autocannon holds every request as bytes, the value included. */
const REQUEST_BYTES_MAX = 256 * 1024 * 1024;
const REQUEST_OVERHEAD_BYTES = 1000;

/**
 * Begins a closed loop, with one autocannon for each member. Drawing the requests takes a while: only afterwards can
 * there be a window. Resolves to what records the load until `endMs` and ends it; that it does after `secondsMax`
 * anyway. It is meant for members that stay up: autocannon connects again without a pause. Answers are told apart by
 * their status alone.
 */
export async function startAutocannon(
  { addresses, connections }: { readonly addresses: readonly string[]; readonly connections: number },
  dialect: HttpDialect,
  { read, write, nextValue, timeoutMs }: SessionOptions,
  source: OperationSource,
  secondsMax: number,
): Promise<(recorder: Recorder, endMs: number) => Promise<void>> {
  let recorder: Recorder | undefined;
  let onAnswer = (_client: autocannon.Client): void => {};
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
    const options = { url, connections: share, duration: secondsMax, timeout: timeoutMs / 1000, setupClient, ...trust };
    return share === 0 ? [] : [withEnd(options)];
  });
  for (const { instance } of runs) {
    instance.on('response', (client, status, _bytes, latencyMs) => {
      const startMs = performance.now() - latencyMs;
      // 300: a value of Quorate's, and its siblings.
      if (status >= 200 && status <= 300) recorder?.succeeded(startMs, latencyMs);
      else recorder?.failed(startMs, `${status}`);
      onAnswer(client);
    });
    // It does not say when a request began whose connection broke.
    instance.on('reqError', (error: Error) => {
      const isLate = error.message === 'request timed out';
      recorder?.failed(performance.now() - (isLate ? timeoutMs : 0), isLate ? TIMEOUT : CONNECTION);
    });
  }
  await Promise.all(runs.map(({ instance }) => new Promise<void>((started) => instance.on('start', () => started()))));
  return async (to, endMs) => {
    recorder = to;
    await pause(Math.max(0, endMs - performance.now()));
    // Each connection has one request under way that began before. Those that were not answered by the deadline are
    // counted by then.
    const answered = new Set<autocannon.Client>();
    const late = new AbortController();
    onAnswer = (client) => {
      if (answered.add(client).size === connections) late.abort();
    };
    await pause(timeoutMs + DEADLINE_SLACK_MS, undefined, { signal: late.signal }).catch(() => {});
    for (const { instance } of runs) instance.stop();
    await Promise.all(runs.map(({ ended }) => ended));
  };
}

function withEnd(options: autocannon.Options): { instance: autocannon.Instance; ended: Promise<unknown> } {
  const ends = new EventEmitter();
  const ended = once(ends, 'end');
  return { instance: autocannon(options, (error) => ends.emit(error ? 'error' : 'end', error)), ended };
}
