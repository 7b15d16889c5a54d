import type { Excuse } from '../excuses.ts';
import type { BadSpell } from '../planning/bad-node-plan.ts';
import { idOf } from '../planning/cluster-shape.ts';
import type { Simulation } from '../simulation.ts';
import type { TimedRequest } from '../stopwatch.ts';
import type { Tally } from '../totals.ts';

/** By how much a bad node may raise the 99th percentile of a kind of request. */
export const P99_MARGIN_MS = 25;
/** By how much it may raise the maximum: one hedge after the longest delay for reads, and the margin above. */
export const MAX_MARGIN_MS = 75;

/**
 * One bad node costs the clients of the others nothing. From the first moment of each fault until the next one:
 *
 * 1. No request fails.
 * 2. No request takes {@link MAX_MARGIN_MS} longer than the slowest of its kind before the first fault.
 * 3. At most 1 % of the requests of a kind take {@link P99_MARGIN_MS} longer than its calm p99. A run is only a sample:
 *    see {@link lateMax}, and {@link latencyOverAllSeeds} for the stricter limit on many runs.
 *
 * {@link excuseOf} has the exceptions.
 */
export function checkLatency(simulation: Simulation): void {
  const { plan, stopwatch, tally } = simulation;
  const { spells } = plan;
  if (spells === undefined) return;
  for (const { ailment } of spells) tally.note(`a bad node: ${ailment}`);
  const spellOf = ({ atMs, tookMs }: TimedRequest): BadSpell | undefined =>
    spells.findLast((spell) => spell.atMs <= atMs) ?? spells.find((spell) => spell.atMs <= atMs + tookMs);
  for (const kind of new Set(stopwatch.requests.map((request) => request.kind))) {
    tally.note(`timed: ${kind}`);
    const ofKind = stopwatch.requests.filter((request) => request.kind === kind).sort((a, b) => a.tookMs - b.tookMs);
    const calm = ofKind.filter((request) => spellOf(request) === undefined);
    const failed = calm.find(({ failure }) => failure !== undefined);
    if (failed !== undefined)
      simulation.violated('latency', `in the warm-up, ${failed.name} failed: ${failed.failure}`);
    for (const spell of spells) {
      const troubled = ofKind.filter((request) => spellOf(request) === spell);
      checkSpell(simulation, spell, troubled, calm);
    }
  }
}

/** Both lists have one kind of request, and are ascending by latency. */
function checkSpell(
  simulation: Simulation,
  spell: BadSpell,
  requests: readonly TimedRequest[],
  calm: readonly TimedRequest[],
): void {
  const { tally } = simulation;
  const judged: TimedRequest[] = [];
  for (const request of requests) {
    const excuse = excuseOf(spell, request);
    const hasFailed = request.failure !== undefined;
    const isLate = request.tookMs > lateAfterMs(calm);
    if (excuse === undefined) judged.push(request);
    else if (hasFailed || isLate) tally.excused('latency', excuse);
    if (hasFailed || (isLate && excuse === undefined)) tally.note(LATE_OR_FAILED);
  }
  tally.judged('latency', judged.length);
  const found = failureIn(judged) ?? slowestOf(judged, calm);
  if (found !== undefined) simulation.violated('latency', describe(spell, ...found));
}

/** In the tally: failed requests, and late ones without an excuse. */
export const LATE_OR_FAILED = 'checker latency: late or failed';
const TOTAL_SHARE_MAX = 0.001;
/** Late requests come in bursts, so a few seeds may exceed the share. */
const TOTAL_ALWAYS_ALLOWED = 20;

/** What chance explains in one run must not happen in every run. Returns the violation, if there is one. */
export function latencyOverAllSeeds(tally: Tally): readonly string[] {
  const [count, judged] = [tally.count(LATE_OR_FAILED), tally.countJudged('latency')];
  const allowed = Math.max(TOTAL_ALWAYS_ALLOWED, Math.floor(TOTAL_SHARE_MAX * judged));
  if (count <= allowed) return [];
  return [`latency: over all seeds, ${count} of ${judged} requests were late or failed, and ${allowed} may`];
}

/** Why the request may be late. Only a forwarded put may also fail, which still counts over all seeds. */
function excuseOf({ node }: BadSpell, request: TimedRequest): Excuse | undefined {
  const { kind, failure, isForwarded, forwardedTo = [] } = request;
  if (forwardedTo.includes(idOf(node)) && (failure === undefined || failure.startsWith('quorum-not-met')))
    return 'a put was forwarded to the bad node';
  const isLateIncrement = failure === undefined && kind.startsWith('CRDT ') && isForwarded;
  return isLateIncrement ? 'a forwarded increment is hedged late' : undefined;
}

type Finding = readonly [request: TimedRequest, why: string];

function failureIn(requests: readonly TimedRequest[]): Finding | undefined {
  const failed = requests.filter(({ failure }) => failure !== undefined);
  return failed[0] && [failed[0], `${failed.length} of ${requests.length} failed: ${failed[0].failure}`];
}

/** Both lists are ascending by latency. */
function slowestOf(requests: readonly TimedRequest[], calm: readonly TimedRequest[]): Finding | undefined {
  const bounds = [
    { boundMs: quantileMs(calm, 1) + MAX_MARGIN_MS, allowed: 0 },
    { boundMs: lateAfterMs(calm), allowed: lateMax(requests.length) },
  ];
  for (const { boundMs, allowed } of bounds) {
    const late = requests.filter(({ tookMs }) => tookMs > boundMs);
    const slowest = late.at(-1);
    if (slowest !== undefined && late.length > allowed)
      return [slowest, `${late.length} of ${requests.length} took over ${boundMs.toFixed(1)} ms, and ${allowed} may`];
  }
  return undefined;
}

const LATE_SHARE = 0.01;
/** A hundred runs judge about 700 samples. */
const FALSE_ALARM_CHANCE = 1e-4;

/** How many late requests among `count` chance can explain, if {@link LATE_SHARE} of all are late: a binomial test. */
export function lateMax(count: number): number {
  let chance = (1 - LATE_SHARE) ** count;
  let chanceOfMore = 1 - chance;
  let late = 0;
  while (chanceOfMore > FALSE_ALARM_CHANCE && late < count) {
    late++;
    chance *= ((count - late + 1) / late) * (LATE_SHARE / (1 - LATE_SHARE));
    chanceOfMore -= chance;
  }
  return late;
}

const lateAfterMs = (calm: readonly TimedRequest[]): number => quantileMs(calm, 0.99) + P99_MARGIN_MS;

const quantileMs = (ascending: readonly TimedRequest[], quantile: number): number =>
  ascending[Math.ceil(quantile * ascending.length) - 1]?.tookMs ?? 0;

function describe({ node, ailment, atMs, endMs }: BadSpell, request: TimedRequest, why: string): string {
  const { name, tookMs, explanation } = request;
  const fault = `${idOf(node)} has "${ailment}" for ${endMs - atMs} ms`;
  const timing = `began ${Math.round(request.atMs - atMs)} ms into it, and took ${tookMs.toFixed(1)} ms`;
  return `${fault}; ${name} ${timing}; of its kind, ${why}; ${JSON.stringify(explanation ?? 'no explanation')}`;
}
