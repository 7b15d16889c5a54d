/** What the follower asks a node, in JSON, and the node's reply, in MessagePack. Times are the node's monotonic ones. */
import { z } from 'zod';

export const POLL_FIELDS = {
  follower: z.string().max(100).describe('The id of the folder.'),
  after: z.string().max(100).optional().describe('The position of the last block that the follower has on disk.'),
  isCovered: z.boolean().optional().describe('Whether it also has a base for that block.'),
  beginsChain: z.boolean().optional().describe('Whether the blocks of later polls must not refer to earlier ones.'),
  isProbe: z.boolean().optional().describe('Whether it asks only for the time.'),
};

export type Poll = z.infer<z.ZodObject<typeof POLL_FIELDS>>;

const BYTES = z.custom<Uint8Array>((value) => value instanceof Uint8Array);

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
  /** The node's {@link BackupMetadata} from the start of this block, if it has changed. */
  metadata: BYTES.optional(),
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
