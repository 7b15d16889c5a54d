import type { VNode } from 'preact';
import type { ThrottledFlow } from '../../admin/throttled-flows.ts';
import type { FlowKind } from '../../platform/contracts/flow-kind.ts';
import { clock, ms } from '../format.ts';
import { Section } from '../shared.tsx';

const KINDS: Readonly<Record<FlowKind, string>> = {
  keys: 'single keys',
  'large-values': 'large values',
  listings: 'listings',
  batches: 'batches',
  snapshots: 'snapshots',
};

export function ThrottledRequests({ flows }: { readonly flows: readonly ThrottledFlow[] }): VNode | null {
  if (flows.length === 0) return null;
  return (
    <Section title="Throttled requests" note="of the last hour: delayed by 100 ms or more, or rejected with 429">
      <table class="reflow">
        <thead>
          <tr>
            <th>Bucket</th>
            <th>Kind</th>
            <th class="figure">Delayed</th>
            <th class="figure">Rejected</th>
            <th class="figure">Longest wait</th>
            <th class="figure">Last</th>
          </tr>
        </thead>
        <tbody>
          {flows.map(({ bucket, kind, delayed, rejected, longestWaitMs, lastAt }) => (
            <tr key={`${kind} ${bucket}`}>
              <th scope="row" class="all">
                {bucket}
              </th>
              <td data-label="Kind">{KINDS[kind]}</td>
              <td class="figure" data-label="Delayed">
                {delayed.toLocaleString('en')}
              </td>
              <td class={rejected > 0 ? 'figure trouble' : 'figure'} data-label="Rejected">
                {rejected.toLocaleString('en')}
              </td>
              <td class="figure" data-label="Longest wait">
                {ms(longestWaitMs)}
              </td>
              <td class="figure" data-label="Last">
                <time dateTime={lastAt}>{clock(lastAt)}</time>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </Section>
  );
}
