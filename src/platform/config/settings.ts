/** The numeric settings of cluster.yaml. The parser, its messages and the manual share this table. */
import { formatBytes, formatDuration } from './units.ts';

export type SettingUnit = 'bytes' | 'count' | 'ms';

export interface NumberSetting {
  readonly unit: SettingUnit;
  readonly defaultValue: number;
  readonly min: number;
  readonly max: number;
}

const KIB = 1024;
const MIB = 1024 * KIB;
const GIB = 1024 * MIB;

/** The `limits` of the file, per node. A request that exceeds one gets a typed error, and never hangs. */
export const LIMIT_SETTINGS = {
  /** The largest value. Beyond: 413 `value-too-large`. */
  valueBytes: bytes(MIB, 1, 64 * MIB),
  /** The largest Redis list, hash, set or sorted set. A command that would exceed it gets an error. */
  collectionBytes: bytes(GIB, KIB, 64 * GIB),
  /** The maximum number of siblings per key. A write that would exceed it: 409 `sibling-limit`. */
  siblings: count(32, 1, 1024),
  /** The maximum size of all siblings of a key together. A write that would exceed it: 409 `sibling-limit`. */
  objectBytes: bytes(16 * MIB, KIB, GIB),
  /** Concurrent HTTP requests. Beyond: 429 `overloaded`. */
  requests: count(4096, 1, 65_536),
  /** HTTP bodies held in memory. Beyond: 429 `overloaded`. */
  bodyBytes: bytes(256 * MIB, MIB, 16 * GIB),
  /** The send queue for each other node. When it is full, that node counts as failed. */
  peerQueueBytes: bytes(64 * MIB, MIB, 4 * GIB),
  /** Requests to each other node that are in flight. */
  peerRequests: count(16_384, 1, 1_048_576),
  /** The memtable: logged changes that are not in the state table yet. When full: 429 `overloaded`. */
  memtableBytes: bytes(64 * MIB, MIB, 16 * GIB),
  /** Hinted handoff: writes kept for unreachable nodes, with their index. When full, no more are accepted. */
  hintBytes: bytes(256 * MIB, MIB, 16 * GIB),
  /**
   * Reserved free space on the disk with the data. Below it, writes that add data are rejected: 507 `disk-full`. 0: 5 %
   * of the disk, 512 MiB at most.
   */
  diskFreeBytes: bytes(0, 0, 16_384 * GIB),
} as const satisfies Record<string, NumberSetting>;

/** Pairs of limits of which the second must be at least as large as the first, in topological order. */
export const DEPENDENT_LIMITS = [
  ['valueBytes', 'objectBytes'],
  ['valueBytes', 'bodyBytes'],
  ['objectBytes', 'peerQueueBytes'],
  ['objectBytes', 'memtableBytes'],
  ['objectBytes', 'hintBytes'],
] as const;

/** Limits on memory, which the processes of a machine divide among themselves. */
export const SHARED_LIMITS = ['bodyBytes', 'peerQueueBytes', 'memtableBytes', 'hintBytes'] as const;

/** Raises defaulted limits that are too small for the configured ones, to twice the required size. */
export function withRaisedDefaults(limits: Limits, isGiven: (name: LimitName) => boolean): Limits {
  const enough = { ...limits };
  for (const [smaller, larger] of DEPENDENT_LIMITS)
    if (!isGiven(larger) && enough[larger] < enough[smaller]) enough[larger] = 2 * enough[smaller];
  return enough;
}

type LimitName = keyof typeof LIMIT_SETTINGS;
export type Limits = Readonly<Record<LimitName, number>>;

/** The `timeouts` of the file, per node. */
export const TIMEOUT_SETTINGS = {
  /** The timeout of a request that has no parameter `timeout`. */
  request: duration(2000, 1, 60_000),
  /** For 10 KiB of an upload, or all of a smaller one. Beyond: 408 `request-timeout`. */
  progress: duration(10_000, 100, 600_000),
  /** The keep-alive timeout: how long a client's connection may be idle. */
  idle: duration(120_000, 1000, 86_400_000),
  /** The maximum duration of a graceful shutdown, in which a node finishes its requests. */
  drain: duration(10_000, 0, 600_000),
  /**
   * The first part of `drain`, in which the node still accepts requests while `/readyz` returns 503. It must be longer
   * than load balancers need to notice.
   */
  drainNotice: duration(2000, 0, 600_000),
  /** The threshold of the slow log: a read or write that takes longer is logged with its explanation. 0: off. */
  slow: duration(500, 0, 60_000),
  /** How long the `Idempotency-Key` of an operation on a CRDT is remembered. */
  idempotency: duration(600_000, 1000, 86_400_000),
} as const satisfies Record<string, NumberSetting>;

export function formatSetting(unit: SettingUnit, value: number): string {
  if (unit === 'bytes') return formatBytes(value);
  return unit === 'ms' ? formatDuration(value) : String(value);
}

function bytes(defaultValue: number, min: number, max: number): NumberSetting {
  return { unit: 'bytes', defaultValue, min, max };
}

function count(defaultValue: number, min: number, max: number): NumberSetting {
  return { unit: 'count', defaultValue, min, max };
}

function duration(defaultValue: number, min: number, max: number): NumberSetting {
  return { unit: 'ms', defaultValue, min, max };
}
