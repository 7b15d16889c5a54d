import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { type QuorumRow, type QuorumsView, settingWords } from '../../admin/quorums-view.ts';
import { count, ms, percent } from '../format.ts';
import { useOneStop } from '../one-stop.ts';
import { Missing, Section, Select } from '../shared.tsx';
import { usePoll } from '../use-poll.ts';

export interface QuorumTableProps {
  readonly r: number;
  readonly w: number;
  readonly choose: (r: number, w: number) => void;
}

/** Long, because the node runs a simulation, whose result changes slowly with the latencies of the cluster. */
const EVERY_MS = 60_000;
const WAITING_EVERY_MS = 5000;

export function QuorumTable({ r, w, choose }: QuorumTableProps): VNode {
  const [aim, setAim] = useState(NO_AIM);
  const query = queryOf(aim);
  const latest = useRef<QuorumsView | undefined>(undefined);
  const isWaiting = latest.current?.rows.length === 0;
  const asked = usePoll<QuorumsView>(`/v1/cluster/quorums${query}`, isWaiting ? WAITING_EVERY_MS : EVERY_MS);
  latest.current = asked.data ?? latest.current;
  const data = latest.current;
  if (data === undefined || data.rows.length === 0)
    return (
      <Section title="All quorums">
        {data === undefined && asked.error === undefined && <p class="soft">Simulating …</p>}
        <Missing error={asked.error} />
        {data !== undefined && (
          <>
            <p>
              The predictions for each r and w are made from this cluster’s own latencies. They appear once it has
              served a few hundred writes and reads. To measure each r and w now, with a minute of load, run{' '}
              <code>quorate bench quorums --url {location.origin}</code>.
            </p>
            <details>
              <summary>What is not measured yet</summary>
              <ul>
                {data.waitsFor.map((reason) => (
                  <li key={reason}>{reason}</li>
                ))}
              </ul>
            </details>
          </>
        )}
      </Section>
    );
  const { best, samples } = data;
  return (
    <Section title="All quorums" note={`simulated with ${samples.toLocaleString('en')} latencies of this cluster`}>
      <p>A stale read misses an acknowledged write. Click a cell to use its r and w in the request above.</p>
      <Matrix data={data} r={r} w={w} choose={choose} />
      <AimForm n={data.n} aim={aim} change={setAim} />
      {query !== '' && asked.data !== undefined && (
        <p role="status">
          {best ? `The cheapest is ${settingWords(best).join(', ')}.` : 'No setting meets these targets.'}
        </p>
      )}
    </Section>
  );
}

/** A row for each r and a column for each w. The cells have the probability of a stale read. */
function Matrix({ data, r, w, choose }: QuorumTableProps & { readonly data: QuorumsView }): VNode {
  const { n, rows, best } = data;
  const levels = Array.from({ length: n }, (_, i) => i + 1);
  const rowOf = (r: number, w: number): QuorumRow | undefined => rows.find((row) => row.r === r && row.w === w);
  const chosen = rowOf(r, w);
  const stops = useOneStop<HTMLTableSectionElement>(n);
  return (
    <div class="wide-table">
      <table class="matrix">
        <thead>
          <tr>
            <td />
            {levels.map((w) => {
              const row = rowOf(r, w);
              return (
                <th key={w} scope="col">
                  <b>w={w}</b>
                  {row !== undefined && <Cost of="Writes" latency={row.write} survives={row.survives.writes} />}
                </th>
              );
            })}
          </tr>
        </thead>
        <tbody ref={stops}>
          {levels.map((r) => {
            const head = rowOf(r, w);
            return (
              <tr key={r}>
                <th scope="row">
                  <b>r={r}</b>
                  {head !== undefined && <Cost of="Reads" latency={head.read} survives={head.survives.reads} />}
                </th>
                {levels.map((w) => {
                  const row = rowOf(r, w);
                  return (
                    <td key={w}>
                      <button type="button" aria-pressed={row === chosen} onClick={() => choose(r, w)}>
                        <span class="setting">{`r=${r}, w=${w}:`}</span>
                        {row !== undefined && <Stale row={row} of={data} />}
                        {best?.r === r && best.w === w && <b>Cheapest for your targets</b>}
                      </button>
                    </td>
                  );
                })}
              </tr>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}

interface CostProps {
  readonly of: 'Reads' | 'Writes';
  readonly latency: QuorumRow['read'];
  readonly survives: number;
}

function Cost({ of, latency: { p50Ms, p99Ms }, survives }: CostProps): VNode {
  return (
    <small>
      {of}: p50&nbsp;{ms(p50Ms)}, p99&nbsp;{ms(p99Ms)}
      <br />
      {survives === 0 ? 'all owners must be up' : `${count(survives, 'owner')} may be down`}
    </small>
  );
}

interface StaleProps {
  readonly row: QuorumRow;
  readonly of: QuorumsView;
}

/** By the time since the write. Without overlapping quorums, a simulation without stale reads proves nothing. */
function Stale({ row: { r, w, sloppy, stale }, of: { n, runs } }: StaleProps): VNode {
  if (r + w > n)
    return (
      <>
        <span>No stale reads{sloppy === false && ' with sloppy=false'}</span>
        <small>r + w &gt; {n}: the quorums overlap</small>
      </>
    );
  return (
    <span class="stale">
      <span class="caption">Stale reads, by time since the write</span>
      {stale.map(({ afterMs, probability }) => (
        <span key={afterMs}>
          <small>{ms(afterMs)}</small> {probability === 0 ? `<${percent(1 / runs)}` : percent(probability)}
        </span>
      ))}
    </span>
  );
}

/** The requirements for r and w, as in the query string of `/v1/cluster/quorums`. Empty: no requirement. */
export interface Aim {
  readonly stale: string;
  readonly after: string;
  readonly survives: string;
}

const NO_AIM: Aim = { stale: '', after: '0ms', survives: '' };

const SHARES = [
  ['', 'any'],
  ['0.01', '1 in 100'],
  ['0.001', '1 in 1,000'],
  ['0.0001', '1 in 10,000'],
  ['0', 'none'],
] as const;
const TIMES = [
  ['0ms', '0 ms'],
  ['10ms', '10 ms'],
  ['100ms', '100 ms'],
  ['1s', '1 s'],
] as const;

export interface AimFormProps {
  readonly n: number;
  readonly aim: Aim;
  readonly change: (aim: Aim) => void;
}

/** A form for a program's requirements, from which the node determines the cheapest r and w. */
function AimForm({ n, aim, change }: AimFormProps): VNode {
  const set = (name: keyof Aim) => (value: string) => change({ ...aim, [name]: value });
  const losses = Array.from({ length: n }, (_, i) => [i === 0 ? '' : String(i), String(i)] as const);
  return (
    <div class="row after">
      <span class="lead-in">Find the cheapest r and w:</span>
      <Select label="Acceptable stale reads" value={aim.stale} options={SHARES} onChoose={set('stale')} />
      {aim.stale !== '' && (
        <Select label="Time since the write" value={aim.after} options={TIMES} onChoose={set('after')} />
      )}
      <Select label="Owners that may be down" value={aim.survives} options={losses} onChoose={set('survives')} />
    </div>
  );
}

function queryOf({ stale, after, survives }: Aim): string {
  const given = [stale !== '' && `stale=${stale}&after=${after}`, survives !== '' && `survives=${survives}`];
  const query = given.filter((part) => part !== false).join('&');
  return query === '' ? '' : `?${query}`;
}
