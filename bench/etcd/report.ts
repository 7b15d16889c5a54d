/** What one `quorate bench etcd` has found: the form of its JSON file. */
import { z } from 'zod';
import { type Frozen, machine, sample, series } from '../report/bench-report.ts';

const amount = z.number().nonnegative();
const whole = z.int().nonnegative();

/** Quorate's, then etcd's. */
const both = <T extends z.ZodType>(schema: T) => z.tuple([schema, schema]);

const rates = z.array(
  both(series.pick({ workload: true, keys: true, connections: true, repetitions: true, ratios: true })),
);

/** One round of a healthy cluster. The p99 is that of the slowest kind of request, and includes those that failed. */
const calm = z.object({ requests: whole, failed: whole, p99Ms: amount });

/** The writes of one row that were due in one freeze. */
const freeze = z.object({
  /** The store or bucket, and the frozen node's role for the written keys. A default bucket has no roles. */
  name: z.enum(['default', 'linearizableLeader', 'linearizableFollower', 'etcdLeader', 'etcdFollower']),
  writes: whole,
  /** By status, or by what came instead. */
  errors: z.record(z.string(), whole),
  /** The sum of the short steps in which a write was due that has failed. */
  failingMs: amount,
  /** Of the writes that succeeded. */
  p99Ms: amount.optional(),
});

export const etcdReport = z.object({
  format: z.literal(2),
  date: z.iso.datetime({ offset: true }),
  machine,
  command: z.string(),
  /** Of the Quorate whose benchmark this is, with its commit. */
  version: z.string(),
  etcdVersion: z.string(),
  /** Of each figure in each round. */
  seconds: amount,
  rates,
  /** Through the Node client of each store. Empty unless they were asked for. */
  clients: rates.default([]),
  /** Of the healthy clusters, and during freezes. */
  ratePerS: amount,
  calm: both(z.array(calm)),
  freezeS: amount,
  deadlineMs: amount,
  freezes: z.array(freeze),
  /** The figures of both clients in each round. */
  greedy: both(z.array(z.object({ modest: sample, greedy: sample }))),
});

export type EtcdReport = Frozen<z.infer<typeof etcdReport>>;
export type Calm = EtcdReport['calm'][0][number];
export type Freeze = EtcdReport['freezes'][number];
export type FreezeName = Freeze['name'];
