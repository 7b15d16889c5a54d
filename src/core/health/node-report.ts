import { type ByteReader, type ByteWriter, readList } from '../bytes.ts';
import { type NodeId, nodeId } from '../ids.ts';

/** What a node has measured of itself and its links in the last ten seconds, and which of that stands out. */
export interface Symptoms {
  /** The share of the time in which its process could not react. */
  readonly pausedPercent: number;
  /** The longest pause of a typical second. */
  readonly pauseMs: number;
  /** The longest flush of a typical second. */
  readonly flushMs: number;
  /** `paused`: it gets too little processor time. `busy`: its own work blocks it. */
  readonly cause: Cause | undefined;
  readonly slowLinks: readonly { readonly peer: NodeId; readonly roundTripMs: number }[];
}

export type Cause = (typeof CAUSES)[number];

/** The order is part of the encoding. */
const CAUSES = ['paused', 'busy', 'slow-disk'] as const;

/** The part of a heartbeat that is meant for operators. */
export interface NodeReport extends Symptoms {
  /** False shortly after its start or a long pause, when silence in either direction proves nothing. */
  readonly isSettled: boolean;
  /** The members from which no heartbeat has arrived for some seconds, or since its start. */
  readonly unheard: readonly NodeId[];
}

export const NO_SYMPTOMS: Symptoms = { pausedPercent: 0, pauseMs: 0, flushMs: 0, cause: undefined, slowLinks: [] };

export function writeReport(out: ByteWriter, report: NodeReport): void {
  const { pausedPercent, pauseMs, flushMs, cause, slowLinks, isSettled, unheard } = report;
  for (const figure of [pausedPercent, pauseMs, flushMs]) out.varint(Math.round(figure));
  out.u8(cause === undefined ? 0 : 1 + CAUSES.indexOf(cause)).u8(Number(isSettled));
  out.varint(slowLinks.length);
  for (const { peer, roundTripMs } of slowLinks) out.string(peer).varint(Math.round(roundTripMs));
  out.varint(unheard.length);
  for (const peer of unheard) out.string(peer);
}

export function readReport(body: ByteReader): NodeReport {
  return {
    pausedPercent: body.varint(),
    pauseMs: body.varint(),
    flushMs: body.varint(),
    cause: CAUSES[body.u8() - 1],
    isSettled: body.u8() === 1,
    slowLinks: readList(body, () => ({ peer: nodeId(body.string()), roundTripMs: body.varint() })),
    unheard: readList(body, () => nodeId(body.string())),
  };
}
