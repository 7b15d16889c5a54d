import type { ConnectionPool } from './connection-pool.ts';
import { HttpRequest, type NodeListener } from './http-request.ts';
import { type HttpResponse, joined } from './http-response.ts';

/** Sends a background request, which does not keep the process alive. Rejects without a response in this time. */
export function getInBackground(
  pool: ConnectionPool,
  target: string,
  withinMs: number,
  listener: NodeListener = NOBODY,
): Promise<HttpResponse> {
  let timer: NodeJS.Timeout | undefined;
  return new Promise<HttpResponse>((resolve, reject) => {
    const chunks: Buffer[] = [];
    const request = new HttpRequest(pool, { method: 'GET', target, headers: {} }, listener, {
      onBody: (bytes) => chunks.push(bytes),
      onEnd: ({ status, headers }) => resolve({ status, headers, body: joined(chunks) }),
      onError: reject,
    });
    request.unref();
    timer = setTimeout(() => request.cancel(new Error('no response in time')), withinMs).unref();
  }).finally(() => clearTimeout(timer));
}

const NOBODY: NodeListener = { heard: () => {}, roundTrip: () => {} };
