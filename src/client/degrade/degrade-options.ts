import { levelWord, type QuorumLevel } from '../../core/quorum/quorum-spec.ts';
import { messageOf } from '../../platform/contracts/errors.ts';
import { badOption } from '../client-error.ts';
import type { AnswerFacts, ReadResult } from '../values/results.ts';

export interface DegradeOptions {
  /**
   * If no known node can reach the call's quorum, settles for `r: 1` or `w: 1`. It has no effect in a linearizable
   * bucket, and is refused beside `pr`, `pw`, `all` and `each_quorum`. Default false.
   */
  readonly degrade?: boolean | undefined;
  /** Called before the call returns, if it was degraded. What it throws becomes a warning of the process. */
  readonly onDegraded?: ((facts: AnswerFacts) => void) | undefined;
}

type Levels = { readonly [Name in 'r' | 'w' | 'writeR' | 'pr' | 'pw']?: QuorumLevel | undefined };

/** Errors: `bad-parameter`. */
export function checkDegrade(options: DegradeOptions & Levels): void {
  const { degrade, onDegraded } = options;
  if (onDegraded !== undefined && typeof onDegraded !== 'function')
    throw badOption(`onDegraded: expected a function, not ${String(onDegraded)}`);
  if (degrade === undefined || degrade === false) return;
  if (degrade !== true) throw badOption(`degrade: expected true or false, not ${String(degrade)}`);
  const demand =
    (['pr', 'pw'] as const).find((name) => options[name]) ??
    (['r', 'w', 'writeR'] as const).find((name) => ['all', 'each_quorum'].includes(levelWord(options[name]) ?? ''));
  if (demand !== undefined)
    throw badOption(`degrade: expected none beside ${demand}: ${options[demand]}, which it would silently break`);
}

/** The call has been served, so an error of the program's function must neither fail it nor cause a retry. */
export function report({ onDegraded }: DegradeOptions, facts: AnswerFacts): void {
  const warn = (error: unknown) => process.emitWarning(`onDegraded has failed: ${messageOf(error)}`, 'QuorateWarning');
  void (async () => onDegraded?.(facts))().catch(warn);
}

/** Runs a call of several requests. If any of them is degraded, so is the result, and the call reports that once. */
export async function degradedAsOne<Options extends DegradeOptions>(
  options: Options,
  call: (options: Options) => Promise<ReadResult>,
): Promise<ReadResult> {
  if (!options.degrade) return call(options);
  const reports: AnswerFacts[] = [];
  try {
    const result = await call({ ...options, onDegraded: (facts: AnswerFacts) => reports.push(facts) });
    // A copy of the result would lack `text()` and `json()`.
    return reports.length === 0 ? result : Object.assign(result, { facts: { ...result.facts, degraded: true } });
  } finally {
    if (reports[0] !== undefined) report(options, reports[0]);
  }
}
