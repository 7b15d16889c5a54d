/** What one `quorate bench etcd` has found: the form of its JSON file. */
import { z } from 'zod';
import { GREEDY_KINDS } from '../load/greedy.ts';
import { type Frozen, machine, sample, series } from '../report/bench-report.ts';

/** Quorate's, then etcd's. */
const both = <T extends z.ZodType>(schema: T) => z.tuple([schema, schema]);

const setup = z.discriminatedUnion('store', [
  z.object({ store: z.literal('quorate') }),
  z.object({ store: z.literal('etcd'), role: z.enum(['leader', 'follower']) }),
]);

/** Of the requests of one kind. The p99 includes those that failed. */
const figures = z.object({
  kind: z.string(),
  requests: z.int(),
  errors: z.record(z.string(), z.int()),
  p99Ms: z.number(),
});
const measured = z.object({ kinds: z.array(figures) });

export const etcdReport = z.object({
  format: z.literal(1),
  date: z.iso.datetime({ offset: true }),
  machine,
  command: z.string(),
  /** Of the Quorate whose benchmark this is, with its commit. */
  version: z.string(),
  ratePerS: z.int().positive(),
  seconds: z.number().positive(),
  runs: z.array(z.object({ setup, version: z.string(), calm: measured, trials: z.array(measured) })),
  rates: z.array(both(series.pick({ workload: true, keys: true, connections: true, repetitions: true, ratios: true }))),
  greedyKind: z.enum(GREEDY_KINDS),
  /** The figures of both clients in each round. */
  greedy: both(z.array(z.object({ modest: sample, greedy: sample }))),
});

export type EtcdReport = Frozen<z.infer<typeof etcdReport>>;
export type Run = EtcdReport['runs'][number];
export type Setup = Run['setup'];
export type Figures = Run['calm']['kinds'][number];
