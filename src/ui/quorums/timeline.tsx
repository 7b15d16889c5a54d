import './quorums.css';
import type { ComponentChildren, VNode } from 'preact';
import type { AskedReplica, ReadExplanation, WriteExplanation } from '../../coordinator/explanation.ts';
import { count, list, ms } from '../format.ts';

export interface TimelineProps {
  readonly explanation: ReadExplanation | WriteExplanation;
}

interface Span {
  readonly node: string;
  readonly role: string;
  readonly fromMs: number;
  /** Undefined: there was no response before the request ended. */
  readonly toMs?: number | undefined;
  readonly outcome: string;
  readonly hasFailed?: boolean;
}

interface Trace {
  readonly spans: readonly Span[];
  /** When the quorum was reached. Undefined if it never was. */
  readonly decidedMs: number | undefined;
  readonly decision: string;
  readonly after: ComponentChildren;
}

export function Timeline({ explanation }: TimelineProps): VNode {
  const { spans, decidedMs, decision, after } =
    explanation.kind === 'read' ? readTrace(explanation) : writeTrace(explanation);
  const endMs = Math.max(0.01, decidedMs ?? 0, ...spans.flatMap(({ fromMs, toMs = fromMs }) => [fromMs, toMs])) * 1.04;
  const at = (time: number): string => `${(100 * time) / endMs}%`;
  return (
    <div class="timeline">
      <p>{decision}</p>
      <ol>
        {spans.map(({ node, role, fromMs, toMs, outcome, hasFailed = false }, i) => (
          <li key={`${node} ${i}`}>
            <b>{node}</b>
            <small>{role}</small>
            <span class="lane" aria-hidden="true">
              {!hasFailed && (
                <i
                  class={toMs === undefined ? 'silent' : decidedMs !== undefined && toMs > decidedMs ? 'late' : ''}
                  style={{ left: at(fromMs), width: at((toMs ?? endMs) - fromMs) }}
                />
              )}
              {hasFailed && <i class="failed" style={{ left: at(fromMs) }} />}
              {decidedMs !== undefined && <i class="decided" style={{ left: at(decidedMs) }} />}
            </span>
            <span class={hasFailed ? 'trouble' : ''}>{outcome}</span>
          </li>
        ))}
      </ol>
      {after}
    </div>
  );
}

const ROLES = {
  owner: 'asked first',
  hedge: 'asked as well, because the others were slow',
  replacement: 'asked in place of another one',
  fallback: 'asked for its hints',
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
        ? `Fewer than the ${count(required, 'replica')} that it needed answered.`
        : `${count(required, 'answer')} ${required === 1 ? 'was' : 'were'} enough, after ${ms(quorumMs)}: ${found}.`,
    after: repaired.length > 0 && <p>Afterwards it repaired {list(repaired)}, which lacked the result.</p>,
  };
}

function spanOf({
  node,
  askedAs,
  standsInFor,
  askedMs,
  answeredMs,
  siblings,
  failed,
  digest,
  fetchedMs,
}: AskedReplica): Span {
  const held =
    siblings === undefined || siblings.length === 0
      ? 'no value'
      : `${siblings.length === 1 ? 'write' : 'writes'} ${siblings.join(', ')}`;
  const reply = answeredMs === undefined ? 'no response yet' : `${ms(answeredMs)}: ${held}`;
  const note = fetchedMs !== undefined ? `, sent it after ${ms(fetchedMs)}` : digest ? ', left out the value' : '';
  return {
    node,
    role:
      askedMs === undefined
        ? 'not asked'
        : `${ROLES[askedAs]}${standsInFor === undefined ? '' : ` for ${standsInFor}`}`,
    fromMs: askedMs ?? 0,
    toMs: fetchedMs ?? answeredMs,
    outcome: failed ?? `${reply}${note}`,
    hasFailed: failed !== undefined,
  };
}

function writeTrace({ coordinators, replicas, required, dot }: WriteExplanation): Trace {
  const startedMs = coordinators.at(-1)?.askedMs ?? 0;
  const asked = coordinators.map(({ node, askedMs, endedMs, refused: rejected }) => ({
    node,
    role: 'asked to coordinate',
    fromMs: askedMs,
    toMs: endedMs,
    outcome: rejected ?? (endedMs === undefined ? 'no response yet' : `done after ${ms(endedMs)}`),
    hasFailed: rejected !== undefined,
  }));
  const stored = replicas.map(({ node, fallback, durableMs, acked, failed }) => ({
    node,
    role: fallback ? 'keeps it as a hint' : 'stores it',
    fromMs: startedMs,
    toMs: durableMs === undefined ? undefined : startedMs + durableMs,
    outcome:
      failed ??
      (durableMs === undefined
        ? acked
          ? 'on disk'
          : 'no response yet'
        : `on disk after ${ms(startedMs + durableMs)}`),
    hasFailed: failed !== undefined,
  }));
  const times = stored.flatMap(({ toMs }) => toMs ?? []).sort((a, b) => a - b);
  const decidedMs = times[required - 1];
  return {
    spans: [...asked, ...stored],
    decidedMs,
    decision:
      decidedMs === undefined
        ? `Fewer than the ${count(required, 'replica')} that it needed had the write on disk.`
        : `${count(required, 'replica')} on disk ${required === 1 ? 'was' : 'were'} enough, after ${ms(decidedMs)}${dot === undefined ? '' : `: write ${dot}`}.`,
    after: null,
  };
}
