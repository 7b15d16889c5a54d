/** Predicts staleness and latency for each r and w from measured latencies (PBS, see {@link QuorumSimulation}). */

import { z } from 'zod';
import { type NodeId, nodeId } from '../core/ids.ts';
import { sum } from '../core/lists.ts';
import { QuorumSimulation } from '../core/predictions/quorum-simulation.ts';
import { type NodeLatencies, SAMPLES_MIN, StoreModel } from '../core/predictions/store-model.ts';
import { sleep } from '../platform/contracts/ports.ts';
import { pack, unpackAs } from '../platform/encoding/message-pack.ts';
import type { RequestHandler } from '../platform/rpc/incoming.ts';
import { defineMethod } from '../platform/rpc/method.ts';
import { type ClusterDeps, type RpcDeps, requireView } from '../replication/coordinator/coordinator-deps.ts';
import { probeRequest } from '../replication/coordinator/routing/node-distances.ts';
import type { LatencyKind } from '../replication/coordinator/routing/request-latencies.ts';
import type { MembershipView } from '../replication/membership/membership-view.ts';
import { type CallFailure, queryMembers } from '../replication/membership/query-members.ts';
import { READ_KEY } from '../replication/replica/messages/read.ts';
import {
  cheapest,
  type Percentiles,
  type QuorumAim,
  type QuorumRow,
  type QuorumsView,
  type StaleReads,
} from './quorums-view.ts';

export const REPORT_LATENCIES = defineMethod('latencies', 27);

const FRESH_MS = 10_000;
const RUNS = 20_000;
/** The maximum number of runs times settings, so with more than five owners there are fewer runs. */
const OUTCOMES_MAX = 25 * RUNS;
/** Runs times settings per event-loop tick, which take less than a millisecond. */
const OUTCOMES_AT_ONCE = 2000;
const AFTER_MS = [0, 10, 100, 1000];

interface Prediction {
  readonly facts: QuorumsView;
  readonly simulation: QuorumSimulation;
}

type Reports = ReadonlyMap<NodeId, LatencyReport | string>;

/** All requests within 10 s share one simulation. */
export class QuorumPredictions {
  private latest: Promise<Prediction> | undefined;
  private latestMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: ClusterDeps & RpcDeps) {}

  /** Errors: not-ready. */
  async view(aim: QuorumAim): Promise<QuorumsView> {
    requireView(this.deps);
    const { facts, simulation } = await this.prediction();
    if (Object.keys(aim).length === 0) return facts;
    const { afterMs = 0 } = aim;
    const rows = AFTER_MS.includes(afterMs)
      ? facts.rows
      : facts.rows.map((row) => {
          const stale = [...row.stale, readsAfter(simulation, row, afterMs)];
          return { ...row, stale: stale.sort((a, b) => a.afterMs - b.afterMs) };
        });
    return { ...facts, rows, aim, best: cheapest(rows, aim) };
  }

  private prediction(): Promise<Prediction> {
    const nowMs = this.deps.clock.monotonicMs();
    if (this.latest !== undefined && nowMs - this.latestMs < FRESH_MS) return this.latest;
    this.latestMs = nowMs;
    this.latest = this.predict();
    return this.latest;
  }

  private async predict(): Promise<Prediction> {
    const { deps } = this;
    const view = requireView(deps);
    const { members, ownership, n } = view.state;
    const reports = await queryLatencies(deps);
    const nodes = members.map(({ id, zone }): NodeLatencies => {
      const report = reports.get(id);
      if (report === undefined || typeof report === 'string') return { zone, reads: [], writes: [], hedgeMs: 0 };
      const timesOf = (all: LatencyReport['reads']) => members.map((other) => all.get(other.id) ?? NONE);
      return { zone, reads: timesOf(report.reads), writes: timesOf(report.writes), hedgeMs: report.hedgeMs };
    });
    const ownerships = ownership.map(({ owners }) =>
      owners.map((owner) => members.findIndex(({ number }) => number === owner)),
    );
    const model = new StoreModel(nodes, ownerships, () => deps.random.next());
    const simulation = new QuorumSimulation(model, Math.min(RUNS, Math.floor(OUTCOMES_MAX / model.n ** 2)));
    const samples = sum(nodes.flatMap(({ reads, writes }) => [...reads, ...writes]).map(({ length }) => length));
    const head = { node: deps.self, n, model: 'store', samples } as const;
    if (!model.hasEnoughSamples)
      return { facts: { ...head, runs: 0, rows: [], waitsFor: lacking(view, reports) }, simulation };
    while (simulation.proceed(Math.ceil(OUTCOMES_AT_ONCE / model.n ** 2))) await deps.tickBudget.nextStep();
    const rows = await this.rowsOf(simulation, view.state.settings.sloppy === true && members.length > n);
    return { facts: { ...head, runs: simulation.runs, rows, waitsFor: [] }, simulation };
  }

  private async rowsOf(simulation: QuorumSimulation, countsFallbacks: boolean): Promise<readonly QuorumRow[]> {
    const { n } = simulation;
    const reads: Percentiles[] = [];
    const writes: Percentiles[] = [];
    for (let count = 1; count <= n; count++) {
      reads.push(percentiles(simulation.readMs(count, 0.5, 0.99)));
      await this.deps.tickBudget.nextStep();
      writes.push(percentiles(simulation.writeMs(count, 0.5, 0.99)));
      await this.deps.tickBudget.nextStep();
    }
    const rows: QuorumRow[] = [];
    for (const [i, read] of reads.entries()) {
      for (const [j, write] of writes.entries()) {
        const setting = { r: i + 1, w: j + 1 };
        const survives = { reads: n - setting.r, writes: n - setting.w };
        const stale = AFTER_MS.map((afterMs) => readsAfter(simulation, setting, afterMs));
        const mustBeStrict = countsFallbacks && setting.r + setting.w > n;
        rows.push({ ...setting, ...(mustBeStrict && { sloppy: false }), read, write, survives, stale });
        await this.deps.tickBudget.nextStep();
      }
    }
    return rows;
  }
}

const NONE = new Float64Array(0);

function readsAfter(simulation: QuorumSimulation, { r, w }: Pick<QuorumRow, 'r' | 'w'>, afterMs: number): StaleReads {
  const { stale, writtenBack } = simulation.readsAfter(r, w, afterMs);
  return { afterMs, probability: stale, writtenBack };
}

function percentiles([p50Ms = 0, p99Ms = 0]: readonly number[]): Percentiles {
  const rounded = (ms: number): number => Math.round(ms * 1000) / 1000;
  return { p50Ms: rounded(p50Ms), p99Ms: rounded(p99Ms) };
}

function lacking(view: MembershipView, reports: Reports): readonly string[] {
  return view.state.members.flatMap(({ id }) => {
    const report = reports.get(id);
    if (report === undefined || typeof report === 'string')
      return [`the latencies of ${id}, which ${report ?? 'has just joined'}`];
    const owners = view
      .partitionsOf(id)
      .flatMap((partition) => view.servingOwnersOf(partition).map((owner) => owner.id));
    const countOf = (kind: LatencyKind, owner: NodeId): number => report[kind].get(owner)?.length ?? 0;
    const unwritten = owners.find((owner) => countOf('writes', owner) < SAMPLES_MIN);
    const unread = owners.find((owner) => owner !== id && countOf('reads', owner) < SAMPLES_MIN);
    if (unwritten !== undefined) {
      const to = unwritten === id ? 'its own disk' : unwritten;
      return [`writes from ${id} to ${to}: ${countOf('writes', unwritten)} of ${SAMPLES_MIN} measured`];
    }
    return unread === undefined
      ? []
      : [`reads by ${id} from ${unread}: ${countOf('reads', unread)} of ${SAMPLES_MIN} measured`];
  });
}

/** Latencies in ms, by the node to which the requests were sent. */
interface LatencyReport {
  readonly reads: ReadonlyMap<NodeId, Float64Array>;
  readonly writes: ReadonlyMap<NodeId, Float64Array>;
  readonly hedgeMs: number;
}

/** Reads for measurement must end before the other nodes stop waiting for the report. */
const READ_EVERY_MS = 5;
const READ_WITHIN_MS = 1000;
/** The maximum number of latencies of each kind in one report. In large clusters there are fewer for each node. */
const REPORTED_MAX = 16_384;

/** Latencies are sent as whole microseconds. */
const TIMES = z
  .array(
    z.tuple([
      z.string().transform(nodeId),
      z.array(z.int().min(0)).transform((all) => Float64Array.from(all, (us) => us / 1000)),
    ]),
  )
  .transform((all) => new Map(all));
const REPORT = z.object({ reads: TIMES, writes: TIMES, hedgeMs: z.number().min(0) });

export function latencyHandler(deps: ClusterDeps & RpcDeps): RequestHandler {
  const packed = (all: ReadonlyMap<NodeId, Float64Array>) =>
    Array.from(all, ([id, times]) => [id, Array.from(times, (ms) => Math.round(ms * 1000))]);
  return async (_body, request) => {
    const { reads, writes, hedgeMs } = await ownReport(deps);
    request.reply(pack({ reads: packed(reads), writes: packed(writes), hedgeMs }));
  };
}

async function queryLatencies(deps: ClusterDeps & RpcDeps): Promise<Reports> {
  const replies = await queryMembers(deps, requireView(deps).state.members, {
    method: REPORT_LATENCIES,
    withinMs: 2000,
    own: () => ownReport(deps),
    read: (body) => unpackAs(REPORT, body),
  });
  return new Map(replies.map((one) => [one.node, 'reply' in one ? one.reply : describeFailure(one.failure)]));
}

function describeFailure(failure: CallFailure): string {
  if (failure.kind === 'unreadable') return 'sends a response that cannot be read';
  if (failure.kind === 'failed') return failure.reason === 'unreachable' ? 'is down' : 'does not answer';
  return `says: ${failure.message}`;
}

async function ownReport(deps: ClusterDeps & RpcDeps): Promise<LatencyReport> {
  const { latencies, hedge, clock } = deps;
  const view = requireView(deps);
  const ids = view.state.members.map(({ id }) => id);
  await Promise.all(ids.map((id) => measureReads(deps, view, id)));
  const nowMs = clock.monotonicMs();
  const most = Math.max(SAMPLES_MIN, Math.floor(REPORTED_MAX / ids.length));
  const timesOf = (kind: LatencyKind) =>
    new Map(ids.map((id) => [id, latencies.of(kind, id, nowMs).subarray(0, most)]));
  return { reads: timesOf('reads'), writes: timesOf('writes'), hedgeMs: hedge.delayMs };
}

/** Reads a nonexistent key until the node's latency is known: with `r=1`, nodes rarely read from each other. */
async function measureReads(deps: ClusterDeps & RpcDeps, view: MembershipView, id: NodeId): Promise<void> {
  const { self, calls, clock, detector, latencies } = deps;
  const [partition] = view.partitionsOf(id);
  if (id === self || partition === undefined || !detector.isUp(id, clock.monotonicMs())) return;
  const body = probeRequest(view, partition);
  const read = async (_: unknown, index: number): Promise<void> => {
    await sleep(clock, index * READ_EVERY_MS);
    const sentMs = clock.monotonicMs();
    const outcome = await calls.request(id, READ_KEY, body, READ_WITHIN_MS);
    const nowMs = clock.monotonicMs();
    if (outcome.kind === 'reply') latencies.record('reads', id, nowMs - sentMs, nowMs);
  };
  const missing = Math.max(0, SAMPLES_MIN - latencies.of('reads', id, clock.monotonicMs()).length);
  await Promise.all(Array.from({ length: missing }, read));
}
