/** The rules of each kind of work, for HTTP and Redis alike (rule fair-admission). */

import type { FlowKind } from '../../../platform/contracts/flow-kind.ts';

/**
 * `few-keys`: a batch for up to `FEW_KEYS_MAX` keys, or the keys of such a Redis command. `pipelines`: the start of Redis
 * commands for several keys. `transactions`: those of a few small keys.
 */
export type WorkKind = FlowKind | 'few-keys' | 'pipelines' | 'transactions';

/** Each level has its own seats, so a small request never waits for the end of a scan. */
export type LevelName = 'small' | 'bulk';

/** `durationMs`: how long the flow's recent requests have taken. Infinite if none has ended yet. */
type WaitLimit = (timeoutMs: number, durationMs: number) => number;

interface WorkRules {
  readonly level: LevelName;
  /** The longest wait of a request with a timeout of its own, and that of one with the default. */
  readonly withTimeout: WaitLimit;
  readonly withDefault: WaitLimit;
  /** Whether a long queue rejects requests before that limit. A bulk load is slowed down instead. */
  readonly isShed: boolean;
  /** Whether much of the work follows the response: at the last owner, and in checkpoints. */
  readonly hasAftermath: boolean;
  /** The kind that operators are told of. */
  readonly shownAs: FlowKind;
  /** Default: the kind has flows of its own. */
  readonly waitsWith?: WorkKind;
}

/** A third of the 60 s that a request may take. */
export const BULK_WAIT_MS_MAX = 20_000;

const half: WaitLimit = (timeoutMs) => timeoutMs / 2;
const whole: WaitLimit = (timeoutMs) => timeoutMs;
const long: WaitLimit = () => BULK_WAIT_MS_MAX;
/** A tenth is left in any case: long ticks do not count in full as waiting time. */
const whileInTime: WaitLimit = (timeoutMs, durationMs) =>
  Math.max(timeoutMs / 2, timeoutMs - Math.max(2 * durationMs, timeoutMs / 10));

// biome-ignore format: the columns are aligned
export const RULES: Readonly<Record<WorkKind, WorkRules>> = {
  'keys':         { level: 'small', withTimeout: half,        withDefault: half,  isShed: true,  hasAftermath: false, shownAs: 'keys' },
  'few-keys':     { level: 'small', withTimeout: whileInTime, withDefault: long,  isShed: false, hasAftermath: false, shownAs: 'batches' },
  'pipelines':    { level: 'small', withTimeout: half,        withDefault: half,  isShed: true,  hasAftermath: false, shownAs: 'batches', waitsWith: 'few-keys' },
  'transactions': { level: 'small', withTimeout: half,        withDefault: half,  isShed: true,  hasAftermath: false, shownAs: 'keys' },
  'large-values': { level: 'bulk',  withTimeout: whileInTime, withDefault: long,  isShed: false, hasAftermath: true,  shownAs: 'large-values' },
  'batches':      { level: 'bulk',  withTimeout: whileInTime, withDefault: long,  isShed: false, hasAftermath: false, shownAs: 'batches' },
  'listings':     { level: 'bulk',  withTimeout: whileInTime, withDefault: whole, isShed: true,  hasAftermath: false, shownAs: 'listings' },
  'snapshots':    { level: 'bulk',  withTimeout: whileInTime, withDefault: long,  isShed: false, hasAftermath: false, shownAs: 'snapshots' },
};

/** `timeoutMs`: the timeout that the client has sent. It includes the wait. */
export function longestWaitMs(
  kind: WorkKind,
  timeoutMs: number | undefined,
  defaultTimeoutMs: number,
  durationMs = Number.POSITIVE_INFINITY,
): number {
  const { withTimeout, withDefault } = RULES[kind];
  return timeoutMs === undefined ? withDefault(defaultTimeoutMs, durationMs) : withTimeout(timeoutMs, durationMs);
}

/** Whether the default timeout of a write begins only after its wait, which may be far longer. */
export const outwaitsDefault = (kind: WorkKind): boolean => RULES[kind].withDefault === long;
