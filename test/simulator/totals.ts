import { median } from '../../bench/statistics.ts';
import { OBJECTS_VANISHED } from '../../src/replication/membership/membership.ts';
import type { Excuse } from './excuses.ts';
import { AILMENT_NAMES } from './planning/bad-node-plan.ts';
import type { PlanKind } from './planning/plan-kinds.ts';
import type { Feature } from './planning/swarm.ts';
import type { Report } from './run-seed.ts';

/** What many runs came to. */
export class Totals {
  readonly tally = new Tally();
  readonly failed: Report[] = [];
  runs = 0;
  repeated = 0;
  events = 0;
  virtualMs = 0;
  processorMs = 0;
  private readonly operations: number[] = [];
  private readonly faults: number[] = [];

  constructor(
    readonly kind: PlanKind = 'ordinary',
    readonly features: readonly Feature[] = [],
  ) {}

  add(report: Report): void {
    this.runs++;
    if (report.wasRepeated) this.repeated++;
    this.events += report.events;
    this.virtualMs += report.virtualMs;
    this.processorMs += report.processorMs;
    this.operations.push(report.operations);
    this.faults.push(report.faults);
    this.tally.add(report.tally);
    if (report.violations.length > 0) this.failed.push(report);
  }

  get allOperations(): number {
    return this.operations.reduce((sum, count) => sum + count, 0);
  }

  get allFaults(): number {
    return this.faults.reduce((sum, count) => sum + count, 0);
  }

  get medianOperations(): number {
    return median(this.operations) || 0;
  }

  get medianFaults(): number {
    return median(this.faults) || 0;
  }

  /** By the checker that spoke first. */
  failuresByChecker(): ReadonlyMap<string, readonly Report[]> {
    const groups = new Map<string, Report[]>();
    for (const report of this.failed) {
      const checker = report.violations[0]?.checker ?? '';
      groups.set(checker, [...(groups.get(checker) ?? []), report]);
    }
    return groups;
  }
}

const CHECKER = 'checker ';
const judgedBy = (checker: string): string => `${CHECKER}${checker}: judged`;
export const isJudgement = (what: string): boolean => what.startsWith(CHECKER);

/** How often interesting things happened: a run that never reaches a state proves nothing about it. */
export class Tally {
  private readonly counts = new Map<string, number>();

  note(what: string, times = 1): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + times);
  }

  /** The checker has compared so many cases with a promise. */
  judged(checker: string, cases = 1): void {
    this.note(judgedBy(checker), cases);
  }

  /** The checker has let so many cases pass, for a reason that docs/guarantees.md states. */
  excused(checker: string, reason: Excuse, cases = 1): void {
    this.note(`${CHECKER}${checker}: excused, ${reason}`, cases);
  }

  add(counts: Iterable<readonly [string, number]>): void {
    for (const [what, times] of counts) this.note(what, times);
  }

  count(what: string): number {
    return this.counts.get(what) ?? 0;
  }

  countJudged(checker: string): number {
    return this.count(judgedBy(checker));
  }

  entries(): readonly (readonly [string, number])[] {
    return [...this.counts].sort(([a], [b]) => (a < b ? -1 : 1));
  }
}

/** From so many runs on, chance is no excuse. */
export const REQUIRED_FROM_RUNS = 2000;

/** A checker that has judged nothing in a long run has passed nothing. */
const REQUIRED_CHECKERS: readonly string[] = [
  'acknowledged writes',
  'acknowledgements',
  'agreement',
  'backups',
  'blind writes',
  'checkpoints',
  'churn',
  'clocks',
  'contents',
  'contexts',
  'convergence',
  'copies',
  'counts',
  'data types',
  'deadlines',
  'expiry',
  'explanations',
  'feeds',
  'hints',
  'last write',
  'listings',
  'liveness',
  'locks',
  'lost folders',
  'metadata',
  'minting',
  'monotonic reads',
  'phantom',
  'placement',
  'quorums',
  'raft',
  'receipts',
  'redis',
  'refusals',
  'remains',
  'repairs at rest',
  'repeated writes',
  'replacements',
  'write contexts',
  'resources',
  'retirement',
  'shown values',
  'siblings',
  'strict quorum',
];

const TRANSACTION_STATES: readonly string[] = [
  judgedBy('cuts'),
  'a transaction was committed',
  'a transaction ended with precondition-failed',
  'a transaction ended with not-ready',
  'a key of transactions was patched',
  'a coordinator was struck at its commit',
  'the retry of a transaction got its results',
  'several keys were read at one moment',
  'a feed showed a key of a transaction',
  'a cut had a transaction',
];

/** What a long run must have met: a state that it never reaches is a state about which it proves nothing. */
export const REQUIRED_STATES: readonly string[] = [
  ...REQUIRED_CHECKERS.map(judgedBy),
  'answer: read',
  'answer: written',
  'siblings were read',
  'a listing was whole',
  'a listing by partition was whole',
  'a listing lacked partitions',
  'a read was hedged',
  'a read was explained',
  'a write was explained',
  'a hedging delay was learned',
  'a read was answered by dots alone',
  'a read fetched what dots had told of',
  'read repairs',
  'read repairs that failed',
  'write-backs of reads',
  'a write replaced several siblings',
  'an owner deleted losers in a merge',
  "a write's outcome: unknown",
  "a write's outcome: not_applied",
  'read refused: deadline-exceeded',
  'read refused: quorum-impossible',
  'write refused: quorum-impossible',
  'write refused: quorum-not-met',
  'write refused: sibling-limit',
  'write refused: bad-context',
  'asked a node that is down',
  'a forwarded write was delivered',
  'a forwarded write was late',
  'a forwarded write was lost',
  'message cut',
  'message lost',
  'message late',
  'message corrupted',
  'crash: process ended',
  'crash: power cut',
  'crash: just granted',
  'a power cut came during a write',
  'log: dropped the torn tail of the log: it had never been flushed',
  'a paused node came back suspected',
  'the metadata group changed its leader',
  'log: no incarnation to coordinate writes yet',
  'log: metadata snapshot installed',
  'log: comparing a partition in full',
  'contents were compared among requests and faults',
  'contents were compared',
  'one sibling was read',
  'one sibling was read: gone',
  'a write returned what is there',
  'writes went as a batch',
  'keys were churned',
  "a session's touch was acknowledged",
  'a bucket in use was set to siblings',
  'a deletion had to wait',
  'a deleted bucket became linearizable',
  "an operator's change: remove token",
  'a collection had three levels of pages',
  'a page was deleted',
  'a Redis command stored a page',
  'a Redis command: unknown',
  'a Redis bucket was deleted',
  'a watched transaction: replied',
  'a collection was read slowly',
  'a collection shrank beside a reader',
  'a client made room in full disks',
  'a client made room in a full bucket',
  'a request for a collection ended with disk-full',
  'a request for a collection ended with quota-exceeded',
  'a stored page was damaged',
  'a fallback counted for a write',
  'a fallback counted for a read',
  'a fallback coordinated a write',
  'a write was acknowledged by fallbacks alone',
  'log: hints delivered',
  'a hint was extended by a delta',
  'a delta was passed on',
  'dots were deferred',
  'a key was prefetched',
  'an increment was agreed on',
  'an agreed increment ended with precondition-failed',
  'a patch was agreed on',
  'a patch was refused: patch-failed',
  'a patch was refused: not-found',
  'the retry of a patch returned no value',
  ...TRANSACTION_STATES,
  ...['no', 'a growing', 'a complete'].map((kind) => `a listing had ${kind} index`),
  'a hint was pruned',
  'a fallback changed a data type',
  'a removal waited for what it removes',
  'an increment was in two sums',
  'duplicate increments were folded',
  'ended actors were retired',
  'ended actors were folded',
  'a write was lost with its actor',
  'a disk was full',
  'a disk hung',
  'a disk read failed',
  'died of its disk',
  'log: storage failed',
  'a stored object was damaged',
  'a key of a workload was damaged',
  'a bit flipped in a stored key',
  'a running node lost an object',
  'log: a damaged record was restored from the other owners',
  'stored fingerprints were damaged',
  'an object vanished from a disk',
  `log: ${OBJECTS_VANISHED}`,
  'a folder was emptied',
  'an older folder was put back',
  'a snapshot of a running node was put back',
  'a snapshot of a running node was noticed',
  'a node was restored from its backup',
  'a restore split the partitions',
  'a restored cluster continued a move',
  'a large collection was restored',
  'fault: outage',
  'a foreign folder was refused',
  'a second process was told',
  'a majority of the folders was lost',
  'a group was recovered although its majority was left',
  'a lost folder was caught up with',
  'a loss was left out',
  'log: an unreachable member loses its vote',
  'a learner returned with an empty folder',
  'a learner returned with an older folder',
  'a move began',
  'a change of N began',
  'fewer copies after a loss',
  'a node was let in',
  'a member has left',
  'a lost member was replaced',
  'a former member was refused',
  'log: the new owners have all of the partition: its copy here is dropped',
];

const REQUIRED_RACE_STATES: readonly string[] = [
  ...['differ', 'lost', 'empty', 'back', 'racing puts', 'flips', 'agreement'].map(judgedBy),
  'a racing write was acknowledged',
  'a retry was stored again',
  'a hedged write was stored twice',
  'a write was agreed on',
  'a swap was agreed on',
  'crash: power cut',
  'a folder was emptied',
  'a move began',
];

const REQUIRED_RETRY_STATES: readonly string[] = [
  ...['lost update', 'exact value', 'early expiry', 'removed update', 'quiet delete'].map(judgedBy),
  'a call of a retrying client was acknowledged',
  'an operation was stored twice',
];

const TIMED_IN_ALL_BUCKETS = ['GET', 'PUT', 'keyed PUT', 'DELETE', 'batch'];
const REQUIRED_BAD_NODE_STATES: readonly string[] = [
  judgedBy('latency'),
  ...AILMENT_NAMES.map((ailment) => `a bad node: ${ailment}`),
  ...[...TIMED_IN_ALL_BUCKETS, 'PUT with a context', 'CRDT operation', 'listing'].map((kind) => `timed: ${kind}`),
  ...[...TIMED_IN_ALL_BUCKETS, 'conditional PUT', 'Redis update'].map((kind) => `timed: linearizable ${kind}`),
  'the metadata group changed its leader',
];

const REQUIRED_ROLLBACK_STATES: readonly string[] = [
  ...['rollback', 'minting'].map(judgedBy),
  ...['all folders', ...['down', 'cut off'].map((how) => `a majority of the folders, with the rest ${how},`)].flatMap(
    (which) => [`${which} went back to live copies`, `${which} went back to stopped copies`],
  ),
  'a write had a context of the lost time',
  'actors were retired in the lost time',
  'an intact node rejoined by itself',
  'a fork was ended by a recovery',
  'log: metadata snapshot installed',
];

const REQUIRED_TRANSACTION_STATES: readonly string[] = [
  ...TRANSACTION_STATES,
  ...['agreement', 'locks', 'backups'].map(judgedBy),
  'a transaction ended with disk-full',
  'a result of a transaction was lost with its bucket',
  'a transaction was committed after an upgrade',
  'a listing showed keys of transactions',
  'a cut lacked a node',
  'crash: power cut',
  'a folder was emptied',
  'a move began',
  'a node was let in',
];

const REQUIRED: Readonly<Record<PlanKind, readonly string[]>> = {
  ordinary: REQUIRED_STATES,
  dense: [...REQUIRED_RACE_STATES, ...REQUIRED_RETRY_STATES],
  races: REQUIRED_RACE_STATES,
  retries: REQUIRED_RETRY_STATES,
  'bad-node': REQUIRED_BAD_NODE_STATES,
  rollbacks: REQUIRED_ROLLBACK_STATES,
  transactions: REQUIRED_TRANSACTION_STATES,
};

/** The required states that a run which is long enough never reached. */
export function missingStates({
  runs,
  tally,
  kind,
  features,
}: Pick<Totals, 'runs' | 'tally' | 'kind' | 'features'>): readonly string[] {
  return runs < REQUIRED_FROM_RUNS || features.length > 0
    ? []
    : REQUIRED[kind].filter((what) => tally.count(what) === 0);
}
