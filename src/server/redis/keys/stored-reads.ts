/** Computes the replies of reads from a value that was read from the store, which may be paged. */

import { totalsOfHead } from '../../../core/pages/head.ts';
import { MissingPages } from '../../../core/pages/page.ts';
import type { Semaphore } from '../../../core/semaphore.ts';
import type { Entry } from '../../../features/collections/types/value.ts';
import type { TickBudget } from '../../../platform/scheduling/tick-budget.ts';
import type { SiblingView } from '../../../replication/coordinator/api.ts';
import { PART_BYTES } from '../commands/collections.ts';
import { Encoded, encodeReply, Failure, LongReply, type Reply, type RespVersion } from '../protocol/reply.ts';
import { tooLarge } from '../protocol/size-errors.ts';
import { entryOf } from './hash-expiry.ts';

export const REPLY_BYTES_MAX = 64 * 1024 * 1024;
export const TOO_LONG = new Failure(`${tooLarge('reply', REPLY_BYTES_MAX)}: request less at a time`);

/**
 * Computes something from the entries of several keys, and fetches the pages that it needs. So `compute` may run several
 * times, and must have no side effects.
 */
export async function withEntries<T>(
  found: readonly (SiblingView | undefined)[],
  nowMs: number,
  compute: (entries: readonly (Entry | undefined)[]) => T,
): Promise<T> {
  for (;;) {
    try {
      return compute(found.map((one) => one && entryOf(one, nowMs, one.pages)));
    } catch (error) {
      if (!(error instanceof MissingPages)) throw error;
      const { names } = error;
      for (const one of found) {
        const prefix = one?.pages && `${totalsOfHead(one.value).generation}.`;
        if (prefix !== undefined) await one?.pages?.fetchMissing(names.filter((name) => name.startsWith(prefix)));
      }
    }
  }
}

export interface Pacing {
  readonly tickBudget: TickBudget;
  readonly version: RespVersion;
  /** Limits how many long replies are being built. */
  readonly permits: Semaphore;
}

/** Encodes the long ones among the replies part by part, and lets other requests run in between. */
export async function paced(
  replies: readonly Reply[],
  { pages, value }: SiblingView,
  pacing: Pacing,
): Promise<readonly Reply[]> {
  const release = pages?.hold(value);
  await new Promise<void>((start) => pacing.permits.acquire({ start }));
  try {
    const encoded: Reply[] = [];
    let leftBytes = REPLY_BYTES_MAX;
    for (const reply of replies) {
      const one = reply instanceof LongReply ? await encodeInParts(reply, leftBytes, pages, pacing) : reply;
      if (one instanceof Encoded) leftBytes -= one.text.length;
      encoded.push(one);
    }
    return encoded;
  } finally {
    pacing.permits.release();
    release?.();
  }
}

async function encodeInParts(
  { count, bytes, part }: LongReply,
  bytesMax: number,
  pages: SiblingView['pages'],
  { tickBudget, version }: Pacing,
): Promise<Reply> {
  // The estimate can be up to three times the real size, if members are short. Beyond that, encoding is pointless.
  if (bytes > 3 * bytesMax) return TOO_LONG;
  const step = Math.max(1, Math.floor((count * PART_BYTES) / bytes));
  let [mark, length, body] = ['', 0, ''];
  for (let from = 0; from < count; from += step) {
    const encode = (): string => encodeReply(part(from, Math.min(count, from + step)), version);
    const text = pages === undefined ? encode() : await pages.run(encode);
    const headerEnd = text.indexOf('\r\n');
    mark = text.charAt(0);
    length += Number(text.slice(1, headerEnd));
    body += text.slice(headerEnd + 2);
    if (body.length > bytesMax) return TOO_LONG;
    await tickBudget.nextStep();
  }
  return new Encoded(`${mark}${length}\r\n${body}`);
}
