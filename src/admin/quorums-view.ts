import type { NodeId } from '../core/ids.ts';

/** Simulated from the latencies of recent requests. */
export interface QuorumsView {
  readonly node: NodeId;
  readonly n: number;
  /** Reads and writes are simulated as this store serves them. */
  readonly model: 'store';
  /** The number of latencies that the nodes have reported. */
  readonly samples: number;
  /** The number of simulated writes, each followed by a read. */
  readonly runs: number;
  /** Empty while there are too few measurements: see `waitsFor`. */
  readonly rows: readonly QuorumRow[];
  /** What must happen before there are rows, as human-readable text. */
  readonly waitsFor: readonly string[];
  /** The aim of the request. */
  readonly aim?: QuorumAim;
  /** The cheapest setting that meets the aim; null if none does, or if there are too few measurements. */
  readonly best?: QuorumSetting | null;
}

export interface QuorumRow extends QuorumSetting {
  readonly read: Percentiles;
  readonly write: Percentiles;
  /** How many owners of a key may fail. */
  readonly survives: { readonly reads: number; readonly writes: number };
  readonly stale: readonly StaleReads[];
}

/** Latencies in ms, as measured on the node to which the client is connected. */
export interface Percentiles {
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** Reads that start `afterMs` after a write was acknowledged. */
export interface StaleReads {
  readonly afterMs: number;
  /** The probability that the read misses the write. */
  readonly probability: number;
  /** The probability that the read returns the write only after read repair, which takes as long as a write. */
  readonly writtenBack: number;
}

/** The requirements for r and w. Latencies are 99th percentiles. */
export interface QuorumAim {
  /** The maximum probability of a stale read. */
  readonly stale?: number;
  /** For reads that start this long after the write was acknowledged. Default: 0. */
  readonly afterMs?: number;
  readonly readsMs?: number;
  readonly writesMs?: number;
  /** How many owners of a key may fail without making reads or writes fail. */
  readonly survives?: number;
}

export interface QuorumSetting {
  readonly r: number;
  readonly w: number;
  /** Present if `r + w > n` and the cluster counts fallbacks by default: such quorums overlap only if they are strict. */
  readonly sloppy?: false;
}

/** The setting as query parameters would name it. */
export const settingWords = ({ r, w, sloppy }: QuorumSetting): readonly string[] => [
  `r=${r}`,
  `w=${w}`,
  ...(sloppy === false ? ['sloppy=false'] : []),
];

/**
 * The setting that meets the aim and waits for the fewest owners, `r + w`; among equals, the one with the lowest
 * latencies. Null if none does. The rows must include reads after `afterMs`.
 */
export function cheapest(rows: readonly QuorumRow[], aim: QuorumAim): QuorumSetting | null {
  const { afterMs = 0, stale = 1, readsMs = Number.POSITIVE_INFINITY, writesMs = Number.POSITIVE_INFINITY } = aim;
  const { survives = 0 } = aim;
  const meets = (row: QuorumRow): boolean =>
    row.stale.some((reads) => reads.afterMs === afterMs && reads.probability <= stale) &&
    row.read.p99Ms <= readsMs &&
    row.write.p99Ms <= writesMs &&
    Math.min(row.survives.reads, row.survives.writes) >= survives;
  const latencyMs = ({ read, write }: QuorumRow): number => read.p99Ms + write.p99Ms;
  const [best] = rows.filter(meets).sort((a, b) => a.r + a.w - b.r - b.w || latencyMs(a) - latencyMs(b));
  return best === undefined ? null : { r: best.r, w: best.w, ...(best.sloppy === false && { sloppy: false }) };
}

interface AimField {
  readonly field: keyof QuorumAim;
  readonly expected: string;
  readonly read: (text: string) => number | undefined;
}

const TIME_MS_MAX = 60_000;

function milliseconds(text: string): number | undefined {
  const [, digits, unit] = /^([0-9]{1,5}(?:\.[0-9]{1,3})?)(ms|s)$/.exec(text) ?? [];
  const ms = Number(digits) * (unit === 's' ? 1000 : 1);
  return digits !== undefined && ms <= TIME_MS_MAX ? ms : undefined;
}

const number = (form: RegExp) => (text: string) => (form.test(text) ? Number(text) : undefined);

const time = { expected: '0ms..60s, such as 0.5ms, 10ms or 2s', read: milliseconds };

/** The parts of an aim, as they are named and formatted in a query string and on the command line. */
export const AIM_FIELDS: Readonly<Record<'stale' | 'after' | 'reads' | 'writes' | 'survives', AimField>> = {
  stale: {
    field: 'stale',
    expected: 'a probability 0..1, such as 0.001',
    read: number(/^(?:0(?:\.[0-9]{1,9})?|1(?:\.0{1,9})?)$/),
  },
  after: { field: 'afterMs', ...time },
  reads: { field: 'readsMs', ...time },
  writes: { field: 'writesMs', ...time },
  survives: { field: 'survives', expected: 'a number of nodes 0..16', read: number(/^(?:[0-9]|1[0-6])$/) },
};
