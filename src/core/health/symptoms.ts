/**
 * Decides which of a node's own measurements stand out. Each node does so for itself and tells the others, so that all
 * agree.
 *
 * 1. A symptom begins when a measure has been above a floor, plus {@link FACTOR} times what is usual, for three periods
 *    in a row. What is usual comes from the other nodes, so a load that slows down all of them is no symptom.
 * 2. It ends when the measure has been below half of that for two periods (hysteresis).
 * 3. Pauses delay flushes and heartbeats too. So a paused node has no other symptom, and neither have links to it.
 * 4. A link to another zone may be as slow as it has always been, unless other links to that zone are faster.
 */
import type { NodeId } from '../ids.ts';
import type { Cause, Symptoms } from './node-report.ts';
import type { Level } from './recent-level.ts';

const FACTOR = 3;
/** A loaded machine delays a healthy node often, but briefly. So long pauses count from a lower share on. */
const PAUSED_PERCENT_MIN = { short: 30, long: 10 };
const LONG_PAUSE_MS = 150;
const FLUSH_MS_MIN = 100;
const ROUND_TRIP_MS_MIN = 100;
/** A process that uses this share of a core is not kept from running. */
const BUSY_CPU = 0.7;
/** A node at full load has shorter pauses all the time. */
const BUSY_PAUSE_MS = 500;
/** Stands in for the other nodes if there are none. */
const ALONE = { pausedPercent: 10, flushMs: 100 };

export interface Measurements {
  readonly pausedPercent: Level;
  readonly pauseMs: Level;
  readonly flushMs: Level;
  /** The recent share of one processor core that the process has used. */
  readonly cpu: number;
  /** One for each peer whose reports arrive. */
  readonly links: readonly Link[];
}

export interface Link {
  readonly peer: NodeId;
  /** Undefined if it is this node's. */
  readonly otherZone: string | undefined;
  readonly roundTripMs: Level;
  /** The lowest level of the last hours. */
  readonly bestMs: number;
  readonly symptoms: Symptoms;
}

export function symptomsOf(own: Measurements, previous: Symptoms): Symptoms {
  const cause = causeOf(own, previous.cause);
  const wasSlow = ({ peer }: Link): boolean => previous.slowLinks.some((link) => link.peer === peer);
  const slow = isPausing(cause) ? [] : own.links.filter((link) => isSlowLink(link, own, wasSlow(link)));
  return {
    pausedPercent: own.pausedPercent.recent,
    pauseMs: own.pauseMs.recent,
    flushMs: own.flushMs.recent,
    cause,
    slowLinks: slow.map(({ peer, roundTripMs }) => ({ peer, roundTripMs: roundTripMs.recent })),
  };
}

export const isPausing = (cause: Cause | undefined): boolean => cause === 'paused' || cause === 'busy';

function causeOf(own: Measurements, previous: Cause | undefined): Cause | undefined {
  const limit = (measure: keyof typeof ALONE, floor: number): number =>
    floor + FACTOR * (lowerMedian(own.links.map(({ symptoms }) => symptoms[measure])) ?? ALONE[measure]);
  const percentMin = PAUSED_PERCENT_MIN[exceeds(own.pauseMs, LONG_PAUSE_MS, isPausing(previous)) ? 'long' : 'short'];
  if (exceeds(own.pausedPercent, limit('pausedPercent', percentMin), isPausing(previous))) {
    if (previous === 'paused' || (previous !== 'busy' && own.cpu < BUSY_CPU)) return 'paused';
    if (exceeds(own.pauseMs, BUSY_PAUSE_MS, previous === 'busy')) return 'busy';
  }
  return exceeds(own.flushMs, limit('flushMs', FLUSH_MS_MIN), previous === 'slow-disk') ? 'slow-disk' : undefined;
}

function isSlowLink(link: Link, { links, pauseMs }: Measurements, wasSlow: boolean): boolean {
  const floorMs = ROUND_TRIP_MS_MIN + pauseMs.recent + link.symptoms.pauseMs;
  if (isPausing(link.symptoms.cause) || !exceeds(link.roundTripMs, floorMs, wasSlow)) return false;
  const others = links.filter((other) => other !== link);
  const toSameZone = others.filter(({ otherZone }) => otherZone === link.otherZone);
  const distanceMs = link.otherZone === undefined ? 0 : Math.min(link.bestMs, fastestOf(toSameZone));
  const usualMs = Math.max(distanceMs, others.length === 0 ? 0 : fastestOf(others));
  return exceeds(link.roundTripMs, floorMs + FACTOR * usualMs, wasSlow);
}

const exceeds = ({ sustained, recent }: Level, limit: number, didBefore: boolean): boolean =>
  didBefore ? recent >= limit / 2 : sustained >= limit;

const fastestOf = (links: readonly Link[]): number => Math.min(...links.map(({ roundTripMs }) => roundTripMs.recent));

const lowerMedian = (values: readonly number[]): number | undefined =>
  values.toSorted((a, b) => a - b)[(values.length - 1) >> 1];
