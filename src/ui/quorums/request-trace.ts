/** The lanes and the texts of a request's timeline. */

import { formatList } from '../../core/lists.ts';
import type {
  AskedCoordinator,
  AskedForSummary,
  AskedReplica,
  ReadExplanation,
  WriteExplanation,
  WrittenReplica,
} from '../../replication/coordinator/explanation.ts';
import { count, ms } from '../format.ts';

interface Span {
  readonly node: string;
  readonly role: string;
  readonly fromMs: number;
  /** Undefined: there was no response before the request ended. */
  readonly toMs?: number | undefined;
  readonly outcome: string;
  readonly hasFailed?: boolean;
  readonly isIdle?: boolean;
}

export interface Trace {
  readonly spans: readonly Span[];
  /** When the quorum was reached. Undefined if it never was. */
  readonly decidedMs: number | undefined;
  readonly decision: string;
  /** What happened after the response. */
  readonly after?: string | undefined;
}

export type Explanation = ReadExplanation | WriteExplanation;

export const traceOf = (explanation: Explanation): Trace =>
  explanation.kind === 'read' ? readTrace(explanation) : writeTrace(explanation);

const ROLES = {
  owner: 'asked first',
  hedge: 'asked as well, because the others were slow',
  replacement: 'asked in place of another one',
  fallback: 'asked as a fallback',
} as const;

function readTrace({ replicas, required, quorumMs, merged, writtenBack, repaired }: ReadExplanation): Trace {
  const replies = replicas.map(spanOf);
  const returns = writtenBack.map(({ node, askedMs, durableMs, failed }) => ({
    node,
    role: 'given the result',
    fromMs: askedMs,
    toMs: durableMs,
    outcome: failed ?? (durableMs === undefined ? 'no response yet' : `has it after ${ms(durableMs)}`),
    hasFailed: failed !== undefined,
  }));
  const found = merged === undefined || merged.length === 0 ? 'no value' : count(merged.length, 'value');
  return {
    spans: [...replies, ...returns],
    decidedMs: quorumMs,
    decision:
      quorumMs === undefined
        ? `The read did not get the ${count(required, 'answer')} that it needed.`
        : `${count(required, 'answer')} ${required === 1 ? 'was' : 'were'} enough, after ${ms(quorumMs)}: ${found}.`,
    after: repaired.length > 0 ? `Afterwards it repaired ${formatList(repaired)}, which lacked the result.` : undefined,
  };
}

function spanOf(replica: AskedReplica): Span {
  const { node, askedAs, standsInFor, askedMs, answeredMs, siblings, failed, digest, fetchedMs } = replica;
  const held =
    siblings === undefined || siblings.length === 0
      ? 'no value'
      : `${siblings.length === 1 ? 'version' : 'versions'} ${siblings.join(', ')}`;
  const reply = answeredMs === undefined ? 'no response yet' : `${ms(answeredMs)}: ${held}`;
  const note = fetchedMs !== undefined ? `, sent it after ${ms(fetchedMs)}` : digest ? ', left out the value' : '';
  // A fallback without a hint is healthy. The explanation does not say when it has responded.
  const lacksHint = failed === 'no-hint';
  return {
    node,
    role:
      askedMs === undefined
        ? 'not asked'
        : `${ROLES[askedAs]}${standsInFor === undefined ? '' : ` for ${standsInFor}`}`,
    fromMs: askedMs ?? 0,
    toMs: lacksHint ? askedMs : (fetchedMs ?? answeredMs),
    outcome: lacksHint ? 'has no hint for this key, so it does not count' : (failed ?? `${reply}${note}`),
    hasFailed: failed !== undefined && !lacksHint,
  };
}

function writeTrace({ read, coordinators, replicas, required, dot }: WriteExplanation): Trace {
  const reads = read.map(summarySpan);
  if (coordinators.length === 0)
    return { spans: reads, decidedMs: undefined, decision: 'No node was asked to store the write.' };
  const startedMs = decidingOf(coordinators)?.askedMs ?? 0;
  const stored = replicas.map((replica) => storedSpan(replica, startedMs));
  const times = stored.flatMap(({ toMs }) => toMs ?? []).sort((a, b) => a - b);
  const decidedMs = times[required - 1];
  return {
    spans: [...reads, ...coordinators.map(coordinatorSpan), ...stored],
    decidedMs,
    decision:
      decidedMs === undefined
        ? `The write did not reach the ${count(required, 'replica')} that it needed.`
        : `${count(required, 'replica')} on disk ${required === 1 ? 'was' : 'were'} enough, after ${ms(decidedMs)}${dot === undefined ? '' : `: version ${dot}`}.`,
  };
}

/** The coordinator that has reported the replicas' times. After a hedge, it need not be the one that was asked last. */
function decidingOf(coordinators: readonly AskedCoordinator[]): AskedCoordinator | undefined {
  const ended = coordinators.filter(({ endedMs, refused }) => endedMs !== undefined && refused === undefined);
  return ended.toSorted((a, b) => (a.endedMs ?? 0) - (b.endedMs ?? 0)).at(-1) ?? coordinators.at(-1);
}

function summarySpan(
  { node, askedMs = 0, answeredMs, failed }: AskedForSummary,
  index: number,
  all: readonly AskedForSummary[],
): Span {
  const isRepeated = all.slice(0, index).some((earlier) => earlier.node === node);
  return {
    node,
    role: isRepeated ? 'asked whether the write is a retry' : 'asked what the write replaces',
    fromMs: askedMs,
    toMs: answeredMs,
    outcome: failed ?? (answeredMs === undefined ? 'no response yet' : `responded after ${ms(answeredMs)}`),
    hasFailed: failed !== undefined,
  };
}

function coordinatorSpan(
  { node, askedMs, endedMs, refused }: AskedCoordinator,
  index: number,
  all: readonly AskedCoordinator[],
): Span {
  const isHedge = all.slice(0, index).some((earlier) => earlier.endedMs === undefined || earlier.endedMs > askedMs);
  return {
    node,
    role: isHedge ? 'asked to coordinate as well, because the others were slow' : 'asked to coordinate',
    fromMs: askedMs,
    toMs: endedMs,
    outcome: refused ?? (endedMs === undefined ? 'no response yet' : `done after ${ms(endedMs)}`),
    hasFailed: refused !== undefined,
  };
}

function storedSpan({ node, fallback, durableMs, acked, notAsked, failed }: WrittenReplica, startedMs: number): Span {
  if (notAsked) return { node, role: 'not asked to store it', fromMs: startedMs, outcome: '', isIdle: true };
  const toMs = durableMs === undefined ? undefined : startedMs + durableMs;
  const untimed = acked ? 'on disk' : 'no response yet';
  return {
    node,
    role: fallback ? 'keeps it as a hint' : failed === undefined ? 'stores it' : 'owns the key',
    fromMs: startedMs,
    toMs,
    outcome: failed ?? (toMs === undefined ? untimed : `on disk after ${ms(toMs)}`),
    hasFailed: failed !== undefined,
  };
}
