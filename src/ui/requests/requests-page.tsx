import { TopTables } from './top-tables.tsx';
import './requests.css';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import type { VNode } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { RequestsView } from '../../admin/request-history.ts';
import { clock, count, digits, lonePoints, ms } from '../format.ts';
import { Name } from '../name.tsx';
import { useOneStop } from '../one-stop.ts';
import { Timeline } from '../quorums/timeline.tsx';
import { hrefTo } from '../route.ts';
import { Missing, Section } from '../shared.tsx';
import { usePoll } from '../use-poll.ts';
import { lastMinute } from './last-minute.ts';
import { ThrottledRequests } from './throttled-requests.tsx';

const EVERY_MS = 5000;

export function RequestsPage(): VNode {
  const { data, error } = usePoll<RequestsView>('/v1/cluster/requests', EVERY_MS);
  if (data === undefined) return <Missing error={error} />;
  const { stepS, from, reads, writes, slow, slowBulk, throttled, node } = data;
  const fromS = Date.parse(from) / 1000;
  const times = reads.count.map((_, i) => fromS + i * stepS);
  const kinds = [
    ['Reads', reads],
    ['Writes', writes],
  ] as const;
  return (
    <>
      <p class="soft scope">
        Requests that clients sent to {node}, counted every {stepS} s, up to{' '}
        {clock((fromS + times.length * stepS) * 1000)}. Errors are responses with status 429 or 5xx.
      </p>
      <div class="columns">
        {kinds.map(([title, series]) => (
          <Section key={title} title={title} note={lastMinute(series, stepS)}>
            <Chart
              title="Rate"
              unit="/s"
              times={times}
              lines={[
                // Drawn first, so that it does not hide the other line where both are 0. The area shows where
                // the other line hides this one, because all requests fail.
                {
                  label: 'errors',
                  colour: 'trouble',
                  isFilled: true,
                  values: series.errors.map((count) => count / stepS),
                },
                { label: 'requests', colour: 'accent', values: series.count.map((count) => count / stepS) },
              ]}
            />
            <Chart
              title="Latency"
              unit="ms"
              times={times}
              lines={[
                { label: 'p50', colour: 'mark', values: series.p50Ms },
                { label: 'p99', colour: 'accent', values: series.p99Ms },
              ]}
            />
          </Section>
        ))}
      </div>
      <TopTables everyMs={EVERY_MS} />
      <ThrottledRequests flows={throttled} />
      <SlowRequests requests={[...slow, ...slowBulk].sort((a, b) => b.ms - a.ms)} />
    </>
  );
}

export interface Line {
  readonly label: string;
  readonly colour: 'accent' | 'mark' | 'trouble';
  readonly isFilled?: boolean;
  readonly values: readonly (number | null)[];
}

export interface ChartProps {
  readonly title: string;
  readonly unit: string;
  /** In seconds since 1970. */
  readonly times: readonly number[];
  readonly lines: readonly Line[];
}

const HEIGHT = 150;
/** The minimum time range, since a node that has just started has little data. */
const SPAN_S_MIN = 600;
/** Synchronizes the cursors of all charts. */
const together = uPlot.sync('requests');

function Chart({ title, unit, times, lines }: ChartProps): VNode {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const data = [times, ...lines.map(({ values }) => values)] as uPlot.AlignedData;
  const latest = useRef(data);
  latest.current = data;
  const labels = lines.map(({ label, colour }) => `${label} ${colour}`).join();
  // The chart is created again only if its lines change. New values are passed to the existing one.
  useEffect(() => {
    const element = box.current;
    if (element === null) return;
    const draw = (): void => {
      plot.current?.destroy();
      plot.current = new uPlot(optionsFor(element, unit, lines), latest.current, element);
    };
    draw();
    const sizes = new ResizeObserver(() => plot.current?.setSize({ width: element.clientWidth, height: HEIGHT }));
    sizes.observe(element);
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    scheme.addEventListener('change', draw);
    return () => {
      sizes.disconnect();
      scheme.removeEventListener('change', draw);
      plot.current?.destroy();
    };
  }, [labels, unit]);
  useEffect(() => plot.current?.setData(latest.current));
  return (
    <figure aria-label={title}>
      <figcaption>
        {title} <small>{unit}</small>
      </figcaption>
      <div ref={box} />
    </figure>
  );
}

function optionsFor(element: Element, unit: string, lines: readonly Line[]): uPlot.Options {
  const colour = (name: string): string => getComputedStyle(element).getPropertyValue(`--${name}`).trim();
  const axis: uPlot.Axis = {
    stroke: colour('soft'),
    font: '12px system-ui, sans-serif',
    grid: { stroke: colour('line'), width: 1 },
    ticks: { show: false },
  };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [6, 18, 0, 0],
    cursor: { sync: { key: together.key }, drag: { x: false, y: false }, points: { size: 6 } },
    scales: {
      x: { range: (_, first, last) => [Math.min(first, last - SPAN_S_MIN), last] },
      y: { range: (_, __, max) => [0, (max || 1) * 1.1] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        incrs: [1, 5, 10, 15, 30].map((minutes) => minutes * 60),
        values: (_, times) => times.map((time) => clock(time * 1000, 'minutes')),
      },
      { ...axis, size: 44, values: (_, values) => values.map(digits) },
    ],
    series: [
      { label: 'time', value: (_, time) => (time === null ? 'latest' : clock(time * 1000)) },
      ...lines.map(
        (line): uPlot.Series => ({
          label: line.label,
          stroke: colour(line.colour),
          width: 1.5,
          ...(line.isFilled && { fill: `color-mix(in srgb, ${colour(line.colour)} 30%, transparent)` }),
          // An isolated value needs a point, because it has no line.
          points: { show: true, size: 5, filter: (plot, position) => lonePoints(plot.data[position] ?? []) },
          // If the pointer is not over the chart, the latest value.
          value: (plot, value, position, at) => {
            const shown = at === null ? plot.data[position]?.at(-1) : value;
            return shown === null || shown === undefined
              ? '–'
              : `${digits(shown)}${unit.startsWith('/') ? '' : ' '}${unit}`;
          },
        }),
      ),
    ],
  };
}

type SlowRequest = RequestsView['slow' | 'slowBulk'][number];

function SlowRequests({ requests }: { readonly requests: readonly SlowRequest[] }): VNode {
  const stops = useOneStop<HTMLDivElement>();
  return (
    <Section title="Slowest requests" note="of the last hour; click one for details">
      {requests.length === 0 && <p class="soft">None.</p>}
      <div ref={stops}>
        {requests.map((request) => {
          const { at, kind, bucket, outcome } = request;
          const key = 'key' in request ? request.key : (request.prefix ?? '');
          return (
            <details key={`${at} ${request.ms} ${key}`} class="slow">
              <summary>
                <time dateTime={at}>{clock(at)}</time>
                <b>{ms(request.ms)}</b>
                <span>{kind}</span>
                <span class={outcome === 'ok' ? 'soft' : 'trouble'}>{outcome}</span>
                <span class="mono cut" title={`${bucket}/${key}`}>
                  {bucket}/
                  <Name text={key} />
                </span>
              </summary>
              <Details request={request} />
            </details>
          );
        })}
      </div>
    </Section>
  );
}

function Details({ request }: { readonly request: SlowRequest }): VNode {
  if ('items' in request) {
    const { kind, bucket, prefix, items } = request;
    const size = kind === 'listing' ? `A page of ${count(items, 'key')}` : `A ${kind} of ${count(items, 'item')}`;
    return (
      <>
        <p class="soft">{size}.</p>
        <a href={hrefTo('keys', { bucket, prefix })}>Open the bucket</a>
      </>
    );
  }
  const { bucket, key, explain } = request;
  return (
    <>
      {explain === undefined ? (
        <p class="soft">No timeline was recorded for this request.</p>
      ) : (
        <Timeline explanation={explain} />
      )}
      <a href={hrefTo('keys', { bucket, key })}>Open the key</a>
    </>
  );
}
