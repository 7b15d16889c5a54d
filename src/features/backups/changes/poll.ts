/** What a backup asks a node, in JSON, and the node's reply, in MessagePack. Times are the node's monotonic ones. */
import { z } from 'zod';
import type { Timestamp } from '../../../core/causality/timestamp.ts';

/** From this folder format on, nodes stamp their changes, and the cluster's state names the follower. */
export const FIRST_WITH_CUTS = 11;

/** After this silence of the follower, another process with its folder may take its place. */
export const TAKEOVER_MS = 5000;

const ID = z.string().max(100);

/** Legacy: release 0.15.0 sends and accepts no others. */
export const FIRST_POLL_FIELDS = {
  follower: ID.describe('The id of the folder.'),
  after: ID.optional().describe('The position of the last block that the follower has on disk.'),
  isCovered: z.boolean().optional().describe('Whether it also has a base for that block. Ignored with `process`.'),
  beginsChain: z.boolean().optional().describe('Whether the blocks of later polls must not refer to earlier ones.'),
  isProbe: z.boolean().optional().describe('Whether it asks for no blocks.'),
};

export const POLL_FIELDS = {
  ...FIRST_POLL_FIELDS,
  process: ID.optional().describe('The id of the process that polls.'),
  intent: z
    .enum(['ask', 'check', 'leave'])
    .optional()
    .describe('The process only asks if it may follow, checks that none does, or stops. Default: it follows.'),
  ageMs: z.number().min(0).optional().describe('The age of the newest moment that can be restored from the folder.'),
  isTemporary: z.boolean().optional().describe('Whether it records for one backup only, and is no follower.'),
};

export type Poll = z.infer<z.ZodObject<typeof POLL_FIELDS>>;

const BYTES = z.custom<Uint8Array>((value) => value instanceof Uint8Array);
export const TIMESTAMP = z.custom<Timestamp>(Number.isSafeInteger);

/** The changes of a store between two times. */
export const BLOCK = z.object({
  /** Unique among all blocks of all nodes. */
  position: z.string(),
  /** Each start of a node is another run, with another origin of its time. */
  run: z.string(),
  fromMs: z.number(),
  toMs: z.number(),
  /** See `change-format.ts`. */
  changes: BYTES,
  /** The {@link CutClock} at its end. Without it, the block has only what release 0.15.0 records. */
  timestamp: TIMESTAMP.optional(),
  /** The node's {@link BackupMetadata} from the start of this block, if it has changed. */
  metadata: BYTES.optional(),
  /** In place of `metadata`: see `metadata-history.ts`. */
  metadataChange: BYTES.optional(),
});

export type Block = z.infer<typeof BLOCK>;

export const POLL_REPLY = z.object({
  run: z.string(),
  arrivedMs: z.number(),
  repliedMs: z.number(),
  blocks: z.array(BLOCK),
  hasMore: z.boolean(),
  /** Set if the node cannot go on from `after`. It records from this position on, so a new base is needed. */
  beginsAt: z.string().optional(),
});

export type PollReply = z.infer<typeof POLL_REPLY>;
