import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { LoadRates, TopView } from '../../admin/top/top-view.ts';
import { readableSize } from '../../core/text/readable-size.ts';
import { digits, percent } from '../format.ts';
import { Name } from '../name.tsx';
import { hrefTo } from '../route.ts';
import { Missing, Section } from '../shared.tsx';
import { usePoll } from '../use-poll.ts';

const ROWS_MAX = 5;

/** Who causes the load of the whole cluster. */
export function TopTables({ everyMs }: { readonly everyMs: number }): VNode {
  const [chosen, choose] = useState('');
  const query = chosen === '' ? '' : `?${new URLSearchParams({ bucket: chosen })}`;
  const { data, error } = usePoll<TopView>(`/v1/cluster/top${query}`, everyMs);
  const { buckets = [], keys = [], prefixes = [], clients = [], missing = [] } = data ?? {};
  const names = new Set([...buckets.map(({ bucket }) => bucket), chosen].filter((name) => name !== ''));
  const link = (bucket: string, place: { key: string } | { prefix: string }, text: string): VNode => (
    <a class="mono" href={hrefTo('keys', { bucket, ...place })}>
      {bucket}/<Name text={text} />
    </a>
  );
  return (
    <Section title="Top load" note="of all nodes, in the last minute">
      <label>
        Keys of{' '}
        <select value={chosen} onChange={({ currentTarget }) => choose(currentTarget.value)}>
          <option value="">all buckets</option>
          {[...names].sort().map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </label>
      {data === undefined && <Missing error={error} />}
      {missing.map(({ node, failed }) => (
        <p key={node} class="trouble">
          Without the requests to {node}: {failed}
        </p>
      ))}
      <RatesTable title="Bucket" rows={buckets.map((row) => [row.bucket, row])} />
      <RatesTable title="Key" rows={keys.map((row) => [link(row.bucket, { key: row.key }, row.key), row])} />
      <RatesTable
        title="Prefix"
        rows={prefixes.map((row) => [link(row.bucket, { prefix: row.prefix }, row.prefix), row])}
      />
      <RatesTable title="Client" rows={clients.map((row) => [row.client, row])} />
    </Section>
  );
}

const COLUMNS: readonly (readonly [label: string, text: (rates: LoadRates) => string])[] = [
  ['Reads/s', ({ readsPerS }) => digits(readsPerS)],
  ['Writes/s', ({ writesPerS }) => digits(writesPerS)],
  ['Bytes/s', ({ bytesPerS }) => readableSize(bytesPerS)],
  ['Errors/s', ({ errorsPerS }) => digits(errorsPerS)],
  ['Share', ({ share }) => percent(share)],
];

interface RatesProps {
  readonly title: string;
  readonly rows: readonly (readonly [name: VNode | string, rates: LoadRates])[];
}

function RatesTable({ title, rows }: RatesProps): VNode | null {
  if (rows.length === 0) return null;
  return (
    <table class="reflow top-load" aria-label={`Top load by ${title.toLowerCase()}`}>
      <thead>
        <tr>
          <th>{title}</th>
          {COLUMNS.map(([label]) => (
            <th key={label} class="figure">
              {label}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.slice(0, ROWS_MAX).map(([name, rates], rank) => (
          <tr key={rank}>
            <th scope="row" class="all">
              {name}
            </th>
            {COLUMNS.map(([label, text]) => (
              <td key={label} class="figure" data-label={label}>
                {text(rates)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
