/**
 * What one run of the benchmark found: the form of its JSON file, and the types that follow from it. Times are in
 * milliseconds, rates per second and sizes in bytes unless a name says otherwise.
 */
import { z } from 'zod';

const SECTIONS = ['workload', 'main', 'ycsb'] as const;
export type Section = (typeof SECTIONS)[number];

/** `sessions` is the built-in load generator. */
export const GENERATORS = ['autocannon', 'sessions'] as const;
export type GeneratorName = (typeof GENERATORS)[number];

const text = z.string();
const amount = z.number().nonnegative();
const whole = z.int().nonnegative();
const positive = z.int().positive();

/** Absent or null where it was not measured. */
const absent = <T extends z.ZodType>(schema: T) => schema.nullish().transform((value) => value ?? undefined);

export const machine = z.object({
  cpu: text,
  cores: positive,
  memoryBytes: amount,
  kernel: text,
  node: text,
  /** One synchronous flush of 4 KiB to the disk that the nodes use. */
  flush: absent(z.object({ p50Ms: amount, p99Ms: amount })),
  /** The nodes' folder is in memory (tmpfs): flushes cost nothing there, and no figure with `flush` means anything. */
  isDiskInMemory: z.boolean(),
  /** Load average at the start. It lags by minutes, so it does not decide whether the machine was busy. */
  load: amount,
  /** Share of all processor time, 0 to 1, that other programs used just before the start. */
  busyShare: absent(z.number().min(0).max(1)),
});

const targetInfo = z.object({
  name: text.min(1),
  /** quorate or etcd. */
  store: text,
  version: text,
  nodes: positive,
  /** Started by the benchmark on this machine. */
  isOwn: z.boolean(),
  /** In its own words: "flush", "os", "fsync by a majority". */
  durability: text,
});

const latency = z.object({ p50Ms: amount, p99Ms: amount });

export const sample = z.object({
  seconds: amount,
  /** Successful ones. */
  operationsPerS: amount,
  p50Ms: amount,
  p90Ms: amount,
  p99Ms: amount,
  p999Ms: amount,
  maxMs: amount,
  /** Scans count as reads, and read-modify-writes as writes. */
  reads: latency.optional(),
  writes: latency.optional(),
  /** Requests that did not succeed, by what came instead: an HTTP status, or "timeout", "connection". */
  errors: z.record(text, whole),
  /** Processor time of all servers together, microseconds an operation. */
  serverCpuUs: absent(amount),
  clientCpuUs: amount,
});

/** One workload against one target, in one setting, over all repetitions. */
export const series = z.object({
  section: z.enum(SECTIONS),
  /** The name of one of the targets. */
  target: text,
  workload: text,
  /**
   * Closed: each connection sends its next request when the last was answered. Open: at a fixed rate, latency from the
   * intended start.
   */
  loop: z.discriminatedUnion('kind', [
    z.object({ kind: z.literal('closed') }),
    z.object({ kind: z.literal('open'), ratePerS: z.number().positive() }),
  ]),
  connections: positive,
  nodes: positive,
  keys: positive,
  valueBytes: whole,
  distribution: z.enum(['uniform', 'zipfian', 'latest']),
  /** What sent the requests. */
  generator: z.enum(GENERATORS),
  /** Of a mix. A single request has its quorum in `workload`. */
  r: positive.optional(),
  w: positive.optional(),
  repetitions: z.array(sample).min(1),
  /** Of each figure by itself; but errors are added up, and the maximum is the highest. */
  median: sample,
  spread: z.object({ minPerS: amount, maxPerS: amount }),
  /** How much the rounds disagree, as a share: see `deviationsOf`. */
  deviation: amount.optional(),
  /** This rate divided by those of other stores in the same turns, with 95 % confidence intervals. */
  ratios: z.array(z.object({ to: text, value: amount, low: amount, high: amount })).optional(),
});

/** What a cluster takes for what it does. Each finding is absent where it was not measured. */
const costs = z.object({
  valueBytes: whole,
  nodes: positive,
  durability: text,
  /** Of PUT w=2. Bytes on the wire and flushes are of all nodes together. */
  perPut: z
    .object({
      valueBytes: whole,
      wireBytes: amount,
      diskBytesPerReplica: amount,
      flushes: amount,
      nodeCpuUs: amount,
      clientCpuUs: amount,
    })
    .optional(),
  /** Resident memory that is no mapped file (RssAnon). */
  memory: z.array(z.object({ keys: whole, bytesPerNode: amount })).optional(),
  /** Of a data folder, with its log. */
  disk: z.array(z.object({ keys: whole, bytesPerNode: amount })).optional(),
  /** Under a steady load. */
  memoryOverTime: z.array(z.object({ second: amount, bytesPerNode: amount })).optional(),
  /**
   * From the start of a killed process until it serves, after writes that only its log has; its files are in the page
   * cache.
   */
  start: z.array(z.object({ keys: whole, seconds: amount })).optional(),
  /** Of a node without requests: percent of one core. */
  idleCpuPercent: amount.optional(),
});

export const benchReport = z
  .object({
    format: z.literal(1),
    date: z.iso.datetime({ offset: true }),
    tookS: amount,
    machine,
    /** What can be typed to have it again. */
    command: text,
    /** Of the Quorate whose benchmark this is: "0.1.0 (1a2b3c4)". Each target says its own. */
    version: text,
    warmupS: amount,
    /** For each node, instead of `warmupS`. */
    warmupRequests: whole.optional(),
    /** Why it ended early: not all is here that was asked for. */
    failure: text.optional(),
    targets: z.array(targetInfo),
    series: z.array(series),
    costs: absent(costs),
  })
  .superRefine(({ targets, series: all }, context) => {
    const names = new Set(targets.map(({ name }) => name));
    for (const [i, { target }] of all.entries()) {
      const message = `"${target}" is none of targets`;
      if (!names.has(target)) context.addIssue({ code: 'custom', path: ['series', i, 'target'], message });
    }
  });

export type Frozen<T> = T extends object ? { readonly [K in keyof T]: Frozen<T[K]> } : T;

export type BenchReport = Frozen<z.infer<typeof benchReport>>;
export type Machine = BenchReport['machine'];
export type TargetInfo = BenchReport['targets'][number];
export type Series = BenchReport['series'][number];
export type Loop = Series['loop'];
export type Distribution = Series['distribution'];
export type Sample = Series['median'];
export type Costs = NonNullable<BenchReport['costs']>;
