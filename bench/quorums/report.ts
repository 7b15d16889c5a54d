/** What one `quorate bench quorums` has found: the form of its JSON file. */
import { z } from 'zod';
import { type Frozen, machine } from '../report/bench-report.ts';

const amount = z.number().nonnegative();
const whole = z.int().nonnegative();
const positive = z.int().positive();

/** Of all rounds together. Only requests that succeeded count. */
const latency = z.object({ requests: whole, p50Ms: amount, p99Ms: amount });

const row = z.object({
  r: positive,
  w: positive,
  sloppy: z.boolean(),
  /** Successful reads and writes of all rounds. The medians of two rows could come from a slow and a fast round. */
  requestsPerS: amount,
  /** The signs for the `warnings` that concern this rate. */
  marks: z.string(),
  read: latency,
  blindWrite: latency,
  /** With `r=1`. */
  r1Write: latency,
  contextWrite: latency,
  /** The reads that followed an acknowledged write. */
  checkedReads: whole,
  /** Out of `checkedReads`. */
  staleReads: whole,
  failedReads: whole,
  failedWrites: whole,
  /** By HTTP status, or by what came instead. */
  errors: z.record(z.string(), whole),
});

export const quorumsReport = z.object({
  format: z.literal(1),
  date: z.iso.datetime({ offset: true }),
  machine,
  command: z.string(),
  /** Of the nodes, with the commit if the benchmark has started them. */
  version: z.string(),
  nodes: positive,
  /** How many of them were killed before the measurement. */
  down: whole,
  /** The number of addresses to which requests were sent. */
  urls: positive,
  n: positive,
  durability: z.string(),
  /** Added to each message between nodes. Absent for a running cluster. */
  delay: z.object({ ms: amount, jitterPercent: amount }).optional(),
  clients: positive,
  /** How long each row was measured, in all rounds together. */
  rowSeconds: amount.optional(),
  rows: z.array(row).min(1),
  warnings: z.array(z.string()),
});

export type QuorumsReport = Frozen<z.infer<typeof quorumsReport>>;
export type Row = QuorumsReport['rows'][number];
export type Latency = Row['read'];
