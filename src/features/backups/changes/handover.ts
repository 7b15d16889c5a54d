/**
 * A node that stops keeps its backlog in its store, and goes on from there after its start. So a planned restart leaves
 * no gap, and does not wait for the follower.
 */
import { z } from 'zod';
import { NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import type { Store } from '../../../platform/contracts/ports.ts';
import { pack, unpack } from '../../../platform/encoding/message-pack.ts';
import { BLOCK, type Block, TIMESTAMP } from './poll.ts';

export interface Handover {
  readonly follower: string;
  readonly saved: string;
  readonly isStamped: boolean;
  /** The {@link CutClock}, which must not go back within a recording. */
  readonly timestamp: Timestamp;
  readonly blocks: Block[];
}

const RECORDS = 'handover/';
const HEAD = `${RECORDS}head`;
/** Legacy: release 0.15.0 omits the fields that have defaults. */
const PACKED_HEAD = z.object({
  follower: z.string(),
  saved: z.string(),
  isStamped: z.boolean().default(false),
  timestamp: TIMESTAMP.default(NO_TIMESTAMP),
  count: z.int(),
  sequence: z.number(),
});

/** It must be the last change of the store. Does nothing if the disk is full. Errors: storage-failed. */
export function saveHandover(store: Store, { blocks, ...head }: Handover): void {
  const values = blocks.map((block) => pack(block));
  const sizes = values.map(({ length }) => length);
  if (!store.hasSpaceFor(sizes, 'shrinking')) return;
  for (const [index, value] of values.entries()) store.applyMeta([{ key: RECORDS + index, value }]);
  store.applyMeta([{ key: HEAD, value: pack({ ...head, count: blocks.length, sequence: store.lastSequence + 1 }) }]);
}

/** Undefined if a record is damaged, or if the store has changed since: the backlog would lack that change. */
export function storedHandover(store: Store): Handover | undefined {
  const records = new Map<string, unknown>();
  store.visitMeta(RECORDS, (key, value) => records.set(key, value && unpack(value)));
  const head = PACKED_HEAD.safeParse(records.get(HEAD)).data;
  if (head?.sequence !== store.lastSequence || store.vanished.length > 0) return undefined;
  const packed = Array.from({ length: head.count }, (_, index) => records.get(RECORDS + index));
  const blocks = z.array(BLOCK).safeParse(packed).data;
  return blocks && { ...head, blocks };
}

export function removeHandover(store: Store): void {
  const keys: string[] = [];
  store.visitMeta(RECORDS, (key) => keys.push(key));
  if (keys.length > 0) store.applyMeta(keys.map((key) => ({ key, value: undefined })));
}
