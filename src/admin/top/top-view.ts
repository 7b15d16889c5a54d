/** Who causes the load of the cluster: the sum of all members' summaries. */
import { z } from 'zod';
import type { Member } from '../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../core/ids.ts';
import { pack, unpackAs } from '../../platform/encoding/message-pack.ts';
import type { RequestHandler } from '../../platform/rpc/incoming.ts';
import { defineMethod } from '../../platform/rpc/method.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import { queryMembers } from '../../replication/membership/query-members.ts';
import { describeFailure } from '../node-states.ts';
import { isLongSilent } from '../seen-members.ts';
import { addCounts, type Counts, noCounts, requestsIn, totalsOf } from './frequent-items.ts';
import type { LoadSummary, NodeLoad, Table } from './load-summary.ts';

export const REPORT_LOAD = defineMethod('load', 47);

/** Averages over the time of the view, from a sample. */
export interface LoadRates {
  readonly readsPerS: number;
  readonly writesPerS: number;
  /** Of requests and responses, without headers. */
  readonly bytesPerS: number;
  /** Requests that failed or were refused. A key that is not found is no error. */
  readonly errorsPerS: number;
  /** Of all requests to the nodes that have responded, from 0 to 1. */
  readonly share: number;
}

/** Each table has up to 20 rows, the most requests first. */
export interface TopView {
  /** The time that it covers: 50 to 60 s, or less after a start. */
  readonly seconds: number;
  readonly total: LoadRates;
  readonly buckets: readonly (LoadRates & { readonly bucket: string })[];
  /** Only those that the token may read. */
  readonly keys: readonly (LoadRates & { readonly bucket: string; readonly key: string })[];
  /** Only if a bucket was named, and those that the token may read. */
  readonly prefixes: readonly (LoadRates & { readonly bucket: string; readonly prefix: string })[];
  /** `client`: the name of a token, or an address. */
  readonly clients: readonly (LoadRates & { readonly client: string })[];
  /** The members whose requests are missing, and why. */
  readonly missing: readonly { readonly node: NodeId; readonly failed: string }[];
}

export interface TopQuery {
  readonly bucket: string | undefined;
  readonly mayRead: (bucket: string, prefix: string) => boolean;
}

const ROWS_MAX = 20;

const COUNTS = z.object({ reads: z.number(), writes: z.number(), bytes: z.number(), errors: z.number() });
const ROWS = z.array(z.tuple([z.string(), COUNTS]));
const LOAD = z.object({ seconds: z.number(), total: COUNTS, buckets: ROWS, keys: ROWS, prefixes: ROWS, clients: ROWS });
const QUERY = z.object({ bucket: z.string().optional() });

export function loadHandler(load: LoadSummary): RequestHandler {
  return (body, request) => request.reply(pack(load.lastMinute(unpackAs(QUERY, body)?.bucket)));
}

export async function queryTop(
  node: CoordinatorDeps,
  load: LoadSummary,
  members: readonly Member[],
  query: TopQuery,
): Promise<TopView> {
  const { bucket } = query;
  const replies = await queryMembers<NodeLoad>(node, members, {
    method: REPORT_LOAD,
    body: pack(bucket === undefined ? {} : { bucket }),
    withinMs: 1000,
    isSkipped: (id) => isLongSilent(node, id),
    own: () => load.lastMinute(bucket),
    read: (body) => unpackAs(LOAD, body),
  });
  const loads = replies.flatMap((one) => ('reply' in one ? one.reply : []));
  const missing = replies.flatMap((one) =>
    'reply' in one ? [] : { node: one.node, failed: describeFailure(one.failure) },
  );
  return { ...topOf(loads, query), missing };
}

export function topOf(loads: readonly NodeLoad[], { mayRead }: TopQuery): Omit<TopView, 'missing'> {
  const seconds = Math.max(1, ...loads.map((load) => load.seconds));
  const total = noCounts();
  for (const load of loads) addCounts(total, load.total);
  const ratesOf = (counts: Counts): LoadRates => ({
    readsPerS: counts.reads / seconds,
    writesPerS: counts.writes / seconds,
    bytesPerS: counts.bytes / seconds,
    errorsPerS: counts.errors / seconds,
    share: requestsIn(counts) / Math.max(1, requestsIn(total)),
  });
  const all = (table: Table) => totalsOf(loads.flatMap((load) => load[table]));
  const readable = (table: Table) =>
    all(table)
      .map(([name, counts]) => [name.slice(0, name.indexOf('/')), name.slice(name.indexOf('/') + 1), counts] as const)
      .filter(([bucket, key]) => mayRead(bucket, key))
      .slice(0, ROWS_MAX);
  const first = (table: Table) => all(table).slice(0, ROWS_MAX);
  return {
    seconds,
    total: ratesOf(total),
    buckets: first('buckets').map(([bucket, counts]) => ({ bucket, ...ratesOf(counts) })),
    keys: readable('keys').map(([bucket, key, counts]) => ({ bucket, key, ...ratesOf(counts) })),
    prefixes: readable('prefixes').map(([bucket, prefix, counts]) => ({ bucket, prefix, ...ratesOf(counts) })),
    clients: first('clients').map(([client, counts]) => ({ client, ...ratesOf(counts) })),
  };
}
