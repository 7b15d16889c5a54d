import { type IncomingMessage, request } from 'node:http';
import { request as secureRequest } from 'node:https';
import { text } from 'node:stream/consumers';
import { messageOf } from '../../src/platform/contracts/errors.ts';
import { operatorAt } from './operator.ts';

const TIMEOUT_MS = 30_000;

/** Sends a GET on a connection of its own, since nodes come and go. Expects 200. */
export async function requestText(url: string): Promise<string> {
  const options = { agent: false, signal: AbortSignal.timeout(TIMEOUT_MS), ...operatorAt(url) };
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      (url.startsWith('https:') ? secureRequest : request)(url, options, resolve).on('error', reject).end(),
    );
    if (response.statusCode === 200) return await text(response);
    throw new Error(`${response.statusCode} ${await text(response)}`);
  } catch (cause) {
    const why = options.signal.aborted ? `no response within ${TIMEOUT_MS} ms` : messageOf(cause);
    throw new Error(`GET ${url}: ${why}`, { cause });
  }
}

export const requestJson = async (url: string): Promise<unknown> => JSON.parse(await requestText(url));
