import { z } from 'zod';
import { DecodeError, tryDecode } from '../../../core/bytes.ts';
import type { Actor } from '../../../core/causality/dot.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { decodedObjectKey, type NodeId, type ObjectKey } from '../../../core/ids.ts';
import { sleep } from '../../../platform/contracts/ports.ts';
import { pack, unpackAs } from '../../../platform/encoding/message-pack.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { BACKLOG_POLL_MS } from '../../../platform/scheduling/pacer.ts';
import type { CoordinatorDeps } from '../../../replication/coordinator/coordinator-deps.ts';
import { type ChunkId, ReceiptChunk } from '../paxos/receipt-chunk.ts';
import type { ChunkStore } from './chunk-store.ts';
import type { ReceiptArchive } from './receipt-archive.ts';

/** Asks for an archived chunk of receipts and its predecessors. The reply has those that the node has, in order. */
export const FETCH_RECEIPTS = defineMethod('fetchReceipts', 44);

const natural = z.int().min(0);
const REQUEST = z.object({
  key: z.string(),
  id: z.object({ timestamp: natural, dot: z.object({ actor: natural, counter: natural }) }),
});
const REPLY = z.array(z.instanceof(Uint8Array));

const REPLY_BYTES = 256 * 1024;
const FETCH_MS = 1000;
/** After a failure, the key keeps its place for this long, so that its writes do not each cause another attempt. */
const RETRY_MS = 500;
const WORKERS_MAX = 16;
/** Further keys are skipped, and found again by their next write. */
const WAITING_MAX = 20_000;

export interface ChunkRepairDeps
  extends Pick<
    CoordinatorDeps,
    'self' | 'store' | 'clock' | 'tickBudget' | 'calls' | 'detector' | 'currentView' | 'partitionOf'
  > {
  readonly chunks: ChunkStore;
  readonly archive: Pick<ReceiptArchive, 'missingChunk' | 'extendIndex'>;
  readonly onFatal: (error: Error) => void;
}

/** Completes the archive of keys, after this node has missed versions, has lost data, or has become an owner. */
export class ChunkRepair {
  private readonly waiting = new Set<ObjectKey>();
  private readonly running = new Set<ObjectKey>();

  constructor(private readonly deps: ChunkRepairDeps) {}

  add(key: ObjectKey): void {
    if (!this.running.has(key) && this.waiting.size < WAITING_MAX) this.waiting.add(key);
    this.startWaiting();
  }

  private startWaiting(): void {
    for (const key of this.waiting) {
      if (this.running.size === WORKERS_MAX || this.deps.calls.isStopped) return;
      this.waiting.delete(key);
      this.running.add(key);
      this.complete(key).then(() => {
        this.running.delete(key);
        this.startWaiting();
      }, this.deps.onFatal);
    }
  }

  private async complete(key: ObjectKey): Promise<void> {
    const { archive, store, clock, calls, tickBudget } = this.deps;
    for (;;) {
      await tickBudget.nextStep();
      if (calls.isStopped) return;
      if (archive.extendIndex(key)) continue;
      const id = archive.missingChunk(key);
      if (id === undefined) return;
      if (store.hasBacklog) await sleep(clock, BACKLOG_POLL_MS);
      else if (!(await this.fetch(key, id))) return sleep(clock, RETRY_MS);
    }
  }

  /** Returns whether the chunk is stored now. */
  private async fetch(key: ObjectKey, id: ChunkId): Promise<boolean> {
    const { calls, chunks } = this.deps;
    for (const node of this.sourcesOf(key)) {
      const outcome = await calls.request(node, FETCH_RECEIPTS, pack({ key, id }), FETCH_MS);
      if (calls.isStopped) return false;
      if (outcome.kind !== 'reply') continue;
      const fetched = tryDecode(() => unpackAs(REPLY, outcome.body)?.map((bytes) => new ReceiptChunk(bytes))) ?? [];
      for (const chunk of fetched) if (!chunks.put(key, chunk)) return false;
      if (chunks.get(key, id) !== undefined) return true;
    }
    return false;
  }

  /** The key's owners come first. Any other member may have been one within the lifetime of a receipt. */
  private sourcesOf(key: ObjectKey): readonly NodeId[] {
    const { self, clock, detector, currentView, partitionOf } = this.deps;
    const view = currentView();
    if (view === undefined) return [];
    const members = new Set([...view.holdersOf(partitionOf(key)), ...view.state.members].map(({ id }) => id));
    return [...members].filter((id) => id !== self && detector.isUp(id, clock.monotonicMs()));
  }
}

export function fetchReceiptsHandler(chunks: ChunkStore): RequestHandler {
  return (body, request) => {
    const wanted = unpackAs(REQUEST, body);
    if (wanted === undefined) throw new DecodeError('a malformed request for receipts');
    const { key, id } = wanted;
    const found: Uint8Array[] = [];
    let next: ChunkId | undefined = {
      timestamp: id.timestamp as Timestamp,
      dot: { ...id.dot, actor: id.dot.actor as Actor },
    };
    for (let bytes = 0; next !== undefined && bytes < REPLY_BYTES; ) {
      const chunk = chunks.get(decodedObjectKey(key), next);
      if (chunk === undefined) break;
      found.push(chunk.bytes);
      bytes += chunk.bytes.length;
      next = chunk.previous;
    }
    return request.reply(pack(found));
  };
}
