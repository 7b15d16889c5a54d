/** What one `quorate bench bad-node` has found: the form of its JSON file. Times are in milliseconds. */
import { z } from 'zod';
import { type Frozen, machine } from '../report/bench-report.ts';

/** In the order of a run. The last two leave the node dead, or with a low priority. */
export const FAULT_NAMES = [
  'slow-disk',
  'slow-link',
  'starved-cpu',
  'stutter',
  'loss-in',
  'loss-out',
  'freeze',
  'kill',
  'return',
] as const;
export type FaultName = (typeof FAULT_NAMES)[number];

const amount = z.number().nonnegative();
const whole = z.int().nonnegative();
const positive = z.int().positive();

/** The length of one step of a timeline. */
export const STEP_MS = 250;
/** Requests flow for this long before a fault begins. */
export const LEAD_IN_MS = 1000;
/** A timeline begins this long before the fault. The first part of the lead-in, in which clients connect, is left out. */
export const BEFORE_MS = 750;

const setup = z.discriminatedUnion('store', [
  z.object({
    store: z.literal('quorate'),
    nodes: positive,
    processes: positive,
    /** Reads go through a `QuorateClient` whose first node is the bad one. */
    isThroughClient: z.boolean(),
  }),
  z.object({ store: z.literal('etcd'), nodes: positive, role: z.enum(['leader', 'follower']) }),
]);

/** Of the requests of one kind that were due during the fault. The latencies include those of failed requests. */
const figures = z.object({
  kind: z.string(),
  requests: whole,
  /** By HTTP status, or by what came instead. */
  errors: z.record(z.string(), whole),
  p50Ms: amount,
  p99Ms: amount,
  maxMs: amount,
});

const measured = z.object({
  kinds: z.array(figures),
  /** For each step, over all kinds: the slowest request that was due in it, and the number that failed. */
  timeline: z.object({ maxMs: z.array(amount), errors: z.array(whole) }),
});

const fault = z.enum(FAULT_NAMES);

const run = z.object({
  setup,
  version: z.string(),
  /** `p99Ms`: of each window. Absent with --warmup, and before 0.8.0. */
  warmup: z.object({ seconds: amount, p99Ms: z.array(amount), hasSettled: z.boolean() }).optional(),
  calm: measured,
  /** The share of hedges among the messages of requests on the calm cluster, if the store reports it. */
  hedgeShare: amount.optional(),
  /** `servesAfterMs`: how long the returning node took to start. */
  trials: z.array(measured.extend({ fault, servesAfterMs: amount.optional() })),
  skipped: z.array(z.object({ fault, reason: z.string() })),
});

export const badNodeReport = z.object({
  format: z.literal(1),
  date: z.iso.datetime({ offset: true }),
  machine,
  command: z.string(),
  /** Of the Quorate whose benchmark this is, with its commit. */
  version: z.string(),
  ratePerS: positive,
  seconds: z.number().positive(),
  runs: z.array(run).min(1),
});

export type BadNodeReport = Frozen<z.infer<typeof badNodeReport>>;
export type Run = BadNodeReport['runs'][number];
export type Setup = Run['setup'];
export type Warmup = NonNullable<Run['warmup']>;
export type Trial = Run['trials'][number];
export type Measured = Run['calm'];
export type Figures = Measured['kinds'][number];
