import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { type DotSet, readDotSet, writeDotSet } from '../../../core/causality/dot-set.ts';
import { type HintedWrites, readHinted, writeHinted } from '../../../core/causality/hinted-writes.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import type { Admit } from '../preconditions.ts';
import type { Replicas } from '../replicas.ts';
import { type KeyAddress, readAddress, writeAddress } from './key-address.ts';

/** "Send the deltas of those of these writes that are to this key." The reply is empty unless the owner has them all. */
export const FETCH_DELTAS = defineMethod('fetchDeltas', 45, { hasEpoch: true, keyOf: readAddress });

export function fetchDeltasHandler(deps: { readonly replicas: Replicas; readonly admit: Admit }): RequestHandler {
  return (body, request) => {
    const [address, lacking] = [readAddress(body), readDotSet(body)];
    body.end();
    deps.admit('read', address);
    const deltas = deps.replicas.deltasOf(address, lacking);
    const out = new ByteWriter();
    if (deltas !== undefined) writeHinted(out, deltas);
    request.reply(out.view());
  };
}

export function writeDeltasRequest(out: ByteWriter, address: KeyAddress, lacking: DotSet): void {
  writeAddress(out, address);
  writeDotSet(out, lacking);
}

/** The result outlives `source`. */
export function readDeltasReply(source: ByteReader): HintedWrites | undefined {
  if (source.remaining === 0) return undefined;
  const copy = new ByteReader(Uint8Array.from(source.rest()));
  const deltas = readHinted(copy);
  copy.end();
  return deltas;
}
