import type { ByteReader } from '../../core/bytes.ts';
import type { CallKind } from '../../core/hedging/peer-lateness.ts';
import type { ObjectKey, Partition } from '../../core/ids.ts';

/** A kind of message between nodes. Each is defined beside its encoding and its handler. */
export interface Method {
  /** The label of the method in metrics, so it must not change. */
  readonly name: string;
  /** The byte that identifies the method in a message. */
  readonly id: number;
  /** Carries several requests of this method in one message: see `./call-batcher.ts`. */
  readonly batch: Method | undefined;
  /** Its requests show where they end, so a batch needs no lengths. */
  readonly hasBlocks: boolean;
  /** Requests begin with the sender's epoch, and a receiver with an earlier view may wait for it. */
  readonly hasEpoch: boolean;
  /** A request that arrives after its timeout is dropped, even if the receiver was paused (rule no-late-writes). */
  readonly hasDeadline: boolean;
  /** A request may wait for the receiver's tick budget or for other nodes, so its timeout shows no stalled peer. */
  readonly isLong: boolean;
  /**
   * Set if the latency of calls tells which peers are slow. That needs a method which takes about the same time at
   * every healthy node, and waits for no third one.
   */
  readonly latencyOf: CallKind | undefined;
  /** A batch may return a request that waits for the disk: see `./cold-requests.ts`. */
  readonly returnsColdKeys: boolean;
  /** Set if a request reads one stored key, which is then prefetched. Errors: DecodeError. */
  readonly keyOf: ((body: ByteReader) => { readonly partition: Partition; readonly key: ObjectKey }) | undefined;
}

type MethodOptions = Partial<Omit<Method, 'name' | 'id' | 'batch'>> & { readonly batchId?: number };

export function defineMethod(name: string, id: number, { batchId, ...options }: MethodOptions = {}): Method {
  const { hasEpoch = false, keyOf, ...ofBatch } = options;
  const { hasBlocks = false, hasDeadline = false, isLong = false, returnsColdKeys = false, latencyOf } = ofBatch;
  const batch = batchId === undefined ? undefined : defineMethod(`${name}All`, batchId, ofBatch);
  return { name, id, batch, hasBlocks, hasEpoch, hasDeadline, isLong, latencyOf, returnsColdKeys, keyOf };
}
