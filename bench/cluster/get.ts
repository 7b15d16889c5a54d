import { type Agent, type IncomingMessage, request } from 'node:http';
import { request as secureRequest } from 'node:https';
import { operatorAt } from './operator.ts';

const TIMEOUT_MS = 30_000;

export interface Ask {
  readonly method?: string;
  readonly body?: Uint8Array | undefined;
  /** Left out: a connection of its own, since nodes come and go. */
  readonly agent?: Agent;
}

/** Rejects when there is no answer within 30 s. */
export function ask(url: string, { method = 'GET', body, agent }: Ask = {}): Promise<{ status: number; body: string }> {
  return new Promise((resolve, reject) => {
    const options = { method, agent: agent ?? false, timeout: TIMEOUT_MS, ...operatorAt(url) };
    const send = url.startsWith('https:') ? secureRequest : request;
    const outgoing = send(url, options, (answer: IncomingMessage) => {
      const chunks: Buffer[] = [];
      answer.on('data', (chunk: Buffer) => chunks.push(chunk));
      answer.on('error', reject);
      answer.on('end', () => resolve({ status: answer.statusCode ?? 0, body: Buffer.concat(chunks).toString() }));
    });
    outgoing.on('timeout', () => outgoing.destroy(new Error(`no answer within ${TIMEOUT_MS} ms`)));
    outgoing.on('error', (cause) => reject(new Error(`${method} ${url}: ${cause.message}`, { cause })));
    outgoing.end(body);
  });
}

export async function get(url: string): Promise<string> {
  const { status, body } = await ask(url);
  if (status !== 200) throw new Error(`GET ${url}: ${status} ${body}`);
  return body;
}

export const getJson = async (url: string): Promise<unknown> => JSON.parse(await get(url));
