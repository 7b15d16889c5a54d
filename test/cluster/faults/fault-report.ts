import type { Violation } from './check-ledger.ts';

export interface FaultReport {
  readonly seed: number;
  /** `kind outcome` and how many. */
  readonly operations: Readonly<Record<string, number>>;
  readonly faults: Readonly<Record<string, number>>;
  readonly keys: number;
  /**
   * From the last heal of a round and the last answer to a client until all nodes say that they agree: the longest
   * time.
   */
  readonly agreementS: number;
  readonly violations: readonly Violation[];
  /** Values that a later blind write has left beside it, as one may if no owner has acknowledged both. */
  readonly survivors: number;
  /** What should not have happened besides: odd answers, errors in logs, nodes that ended by themselves. */
  readonly surprises: readonly string[];
}

/** Clients of one kind, and what they were told. */
export interface Workload {
  readonly clients: readonly { run(isOver: () => boolean): Promise<void> }[];
  /**
   * Compares the cluster, and the answers, with what was promised. `linearizableMs`: when all copies must be equal at
   * the latest.
   */
  judge(isLast: boolean, linearizableMs: number): Promise<void>;
  /** What they have asked, as the report has it. */
  readonly figures: Pick<FaultReport, 'operations' | 'keys' | 'survivors'>;
}

const SHOWN_VIOLATIONS = 20;

/** What is wrong, told as it is found. */
export class Findings {
  readonly surprises: string[] = [];
  /** By their text: what is found once may be found again after the next round. */
  private readonly found = new Map<string, Violation>();
  private readonly startMs = performance.now();

  constructor(private readonly print: (line: string) => void) {}

  /** Since the run has begun, to the microsecond. */
  readonly nowMs = (): number => Math.round((performance.now() - this.startMs) * 1000) / 1000;

  readonly say = (text: string): void => this.print(`${(this.nowMs() / 1000).toFixed(1).padStart(6)} s  ${text}`);

  get violations(): readonly Violation[] {
    return [...this.found.values()];
  }

  /** `explanation`: more lines, for a person. */
  violated(violations: readonly Violation[], explanation: () => readonly string[] = () => []): void {
    const added = violations.filter(({ text }) => !this.found.has(text));
    for (const violation of added) this.found.set(violation.text, violation);
    if (added.length === 0 || this.found.size > SHOWN_VIOLATIONS) return;
    for (const { kind, key, text } of added) this.say(`VIOLATION ${kind} ${key}: ${text}`);
    for (const line of explanation()) this.say(`    ${line}`);
  }
}

const KINDS = ['lost', 'back', 'kept', 'invented', 'stale', 'disagreement', 'not linearizable'] as const;

/** Of those whose name has this part. */
export const sum = (counts: Readonly<Record<string, number>>, part: string): number =>
  Object.entries(counts).reduce((total, [what, count]) => (what.includes(part) ? total + count : total), 0);

/** Returns the totals of a run. A failure is a violation or a surprise. */
export function totalsOf({ operations, faults, violations, surprises }: FaultReport) {
  const failures = violations.length + new Set(surprises).size;
  return { faults: sum(faults, ''), operations: sum(operations, ''), failures };
}

/** `total lost 0, back 0, ...`: what a run came to, in one line. */
export function summary(report: FaultReport): string {
  const { seed, operations, faults, keys, agreementS, violations, surprises } = report;
  const found = (kind: Violation['kind']): string =>
    `${kind} ${violations.filter((violation) => violation.kind === kind).length}`;
  return [
    `seed ${seed}: ${sum(operations, '')} operations on ${keys} keys`,
    `writes acknowledged ${sum(operations, ' acknowledged')}, unknown ${sum(operations, ' unknown')}, refused ${sum(operations, ' refused')}`,
    `reads answered ${sum(operations, 'get answered')}, failed ${sum(operations, 'get failed')}`,
    `faults ${sum(faults, '')}`,
    KINDS.map(found).join(', '),
    `missed by blind writes ${report.survivors}`,
    `surprises ${surprises.length}`,
    `agreement after ${agreementS} s`,
  ].join('; ');
}
