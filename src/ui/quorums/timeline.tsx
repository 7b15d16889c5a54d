import './quorums.css';
import type { VNode } from 'preact';
import { type Explanation, traceOf } from './request-trace.ts';

export function Timeline({ explanation }: { readonly explanation: Explanation }): VNode {
  const { spans, decidedMs, decision, after } = traceOf(explanation);
  const endMs = Math.max(0.01, decidedMs ?? 0, ...spans.flatMap(({ fromMs, toMs = fromMs }) => [fromMs, toMs])) * 1.04;
  const at = (time: number): string => `${(100 * time) / endMs}%`;
  return (
    <div class="timeline">
      <p>{decision}</p>
      <ol>
        {spans.map(({ node, role, fromMs, toMs, outcome, hasFailed = false, isIdle }, i) => (
          <li key={`${node} ${i}`}>
            <b>{node}</b>
            <small>{role}</small>
            <span class="lane" aria-hidden="true">
              {!hasFailed && !isIdle && (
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
      {after !== undefined && <p>{after}</p>}
    </div>
  );
}
