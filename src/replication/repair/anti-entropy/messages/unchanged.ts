/** "We had the same data at our last sync, and mine has not changed; has yours?" See `../in-sync-peers.ts`. */

import { ByteWriter, tryDecode } from '../../../../core/bytes.ts';
import { type Epoch, epoch as epochOf, type NodeId } from '../../../../core/ids.ts';
import type { Calls } from '../../../../platform/rpc/calls.ts';
import type { RequestHandler } from '../../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../../platform/rpc/method.ts';
import type { SyncHandlerDeps } from './handler-deps.ts';

export const CHECK_UNCHANGED = defineMethod('unchanged', 28, { hasEpoch: true });

export async function isPeerUnchanged(calls: Calls, peer: NodeId, epoch: Epoch, timeoutMs: number): Promise<boolean> {
  const outcome = await calls.request(peer, CHECK_UNCHANGED, new ByteWriter().varint(epoch).view(), timeoutMs);
  return outcome.kind === 'reply' && tryDecode(() => outcome.body.u8()) === 1;
}

export function unchangedHandler({ inSync, hasIncarnation, noteInSync }: SyncHandlerDeps): RequestHandler {
  return (body, request) => {
    const isUnchanged = hasIncarnation() && inSync.isUnchanged(request.from, epochOf(body.varint()));
    if (isUnchanged) noteInSync(request.from);
    request.reply(new ByteWriter().u8(isUnchanged ? 1 : 0).view());
  };
}
