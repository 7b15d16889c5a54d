import type { ListOptions } from '../../client/calls/call-options.ts';
import type { FeedEvent } from '../../client/many-keys/change-feed.ts';
import type { ListedEntry } from '../../client/many-keys/listing.ts';
import type { Sibling } from '../../client/values/results.ts';
import { stringifyExact } from '../../core/text/exact-json.ts';
import { jsonValue } from '../../platform/encoding/json-value.ts';
import { EXIT } from '../exit-codes.ts';
import { onStopSignal } from '../process-signals.ts';
import { clientOf, type UrlOptions } from '../remote-command.ts';
import { forTerminal, print, say } from '../terminal.ts';
import { exactOperation } from './exact-operation.ts';

export interface ListCommandOptions extends Omit<ListOptions, 'cursor' | 'timeoutMs'>, Pick<UrlOptions, 'url'> {
  readonly timeout?: number;
}

const LIST_LIMIT_MAX = 1000;

/** Prints the available keys even if some partitions cannot be read. The exit code indicates that. */
export async function list(bucket: string, options: ListCommandOptions): Promise<number> {
  const { url, timeout: timeoutMs, limit = Number.POSITIVE_INFINITY, ...range } = options;
  const client = clientOf({ url });
  let count = 0;
  let isComplete = true;
  let isDegraded = false;
  let cursor: string | undefined;
  do {
    const left = limit - count;
    const page = await client.list(bucket, {
      ...range,
      cursor,
      timeoutMs,
      ...(left < LIST_LIMIT_MAX && { limit: left }),
    });
    const lines = options.values ? page.entries.map(entryDocument) : page.keys;
    if (!(await print(lines.map((line) => `${forTerminal(line)}\n`).join('')))) break;
    count += lines.length;
    isComplete &&= page.complete;
    isDegraded ||= page.degraded === true;
    cursor = page.cursor;
  } while (cursor !== undefined && count < limit);
  if (isComplete && isDegraded) say("recent writes may be missing: fewer owners responded than the bucket's r");
  return exitCodeOf(isComplete);
}

export function exitCodeOf(isComplete: boolean): number {
  if (isComplete) return EXIT.ok;
  say('keys may be missing: too few owners of some partitions responded');
  return EXIT.quorumNotMet;
}

function entryDocument({ siblings, ...rest }: ListedEntry): string {
  return stringifyExact({ ...rest, siblings: siblings.map(versionDocument) });
}

export function versionDocument(version: Pick<Sibling, 'value' | 'tooLarge' | 'type' | 'operation'>): object {
  if (version.tooLarge !== undefined) return version;
  const { value, ...rest } = version;
  return { ...rest, ...(rest.operation && { operation: exactOperation(version) }), ...jsonValue(value) };
}

interface ChangesCommandOptions extends Pick<UrlOptions, 'url'> {
  readonly prefix?: string;
  readonly since: string;
  readonly keysOnly?: true;
}

/** Prints the lines of the change feed until a signal arrives or the reader closes the output. */
export async function changes(bucket: string, options: ChangesCommandOptions): Promise<number> {
  const { url, prefix, since, keysOnly = false } = options;
  const { isTTY } = process.stdout;
  const controller = new AbortController();
  const stopListening = onStopSignal(() => controller.abort());
  let last: FeedEvent['kind'] | undefined;
  try {
    const { signal } = controller;
    for await (const event of clientOf({ url }).changes(bucket, { prefix, since, values: !keysOnly, signal })) {
      // Heartbeats are hidden on a terminal. They are written to a pipe, since only a write reveals that it is closed.
      const isHeartbeat = event.kind === 'cursor' && last === 'cursor';
      last = event.kind;
      if (event.kind === 'interrupted') say(`${event.error.message}: continues as soon as a node responds`);
      else if (!(isTTY && isHeartbeat) && !(await print(`${forTerminal(lineOf(event, keysOnly))}\n`))) break;
    }
  } finally {
    stopListening();
  }
  return EXIT.ok;
}

function lineOf(event: Exclude<FeedEvent, { kind: 'interrupted' }>, keysOnly: boolean): string {
  if (event.kind === 'cursor') return JSON.stringify({ cursor: event.cursor, loaded: event.loaded });
  if (event.kind !== 'change') return JSON.stringify({ [event.kind]: event.part });
  const { key, part, context, etag, siblings, deleted } = event;
  const state = keysOnly ? (deleted ? { deleted } : {}) : { siblings: siblings.map(versionDocument) };
  return stringifyExact({ key, part, context, etag, ...state });
}
