import type { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import type { Member } from '../../../core/cluster/cluster-state.ts';
import type { ReportingNode } from '../../../core/health/diagnosis.ts';
import { NO_SYMPTOMS, type NodeReport, readReport, writeReport } from '../../../core/health/node-report.ts';
import { RecentLevel } from '../../../core/health/recent-level.ts';
import { type Link, symptomsOf } from '../../../core/health/symptoms.ts';
import { type NodeId, nodeId } from '../../../core/ids.ts';
import { memoized } from '../../../core/memoized.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import { BackgroundJob, idle, type Progress } from '../../../platform/scheduling/background-job.ts';
import { LATE_MS, PauseMeter } from '../../../platform/scheduling/pause-meter.ts';
import type { FailureDetector } from './failure-detector.ts';

export interface VitalsDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly detector: Pick<FailureDetector, 'resumedMs'>;
  readonly members: () => readonly Member[];
  readonly flushMs: () => number;
  readonly cpu: () => number;
}

/** The times between samples. They vary, or pauses with a fixed rhythm could always fall between two. */
const SAMPLE_MS = [1000, 830, 1130, 910, 1070, 770, 1210];
/** After a late sample, pauses are measured precisely for this long. */
const WATCH_MS = 15_000;
/** Nothing is measured for this long after a start: the process compiles code, replays its log, and connects. */
const SETTLE_MS = 5000;
/** A peer whose heartbeats have been missing for this long is reported as unheard. */
const UNHEARD_MS = 3000;
/**
 * A report proves for this long that its node runs. It is less than {@link UNHEARD_MS}: otherwise a stopped node would
 * count as running but unheard for a moment, which is diagnosed as a faulty link.
 */
const CURRENT_MS = 2000;
/** How long a report is kept. A node that is paused repeatedly must not lose its report during each pause. */
const REPORT_MS = 10_000;
/** A route to another zone may become longer for good, so the best round trip grows by this much with each sample. */
const FORGET_MS = 0.01;
const FORGET_SHORTEST_MS = 0.1;

class Peer {
  /** When its last heartbeat arrived. */
  heardMs = Number.NEGATIVE_INFINITY;
  /** How long that took, plus the unknown difference between the two clocks. */
  transitMs: number | undefined;
  /** From that heartbeat, or relayed by another node. */
  report: NodeReport | undefined;
  reportedMs = Number.NEGATIVE_INFINITY;
  /** The longest round trip since the last sample. */
  longestMs: number | undefined;
  roundTripMs = new RecentLevel();
  bestMs = Number.POSITIVE_INFINITY;
  /** The shortest single round trip of the last minutes. A busy peer has a short one now and then, a far one never. */
  shortestMs = Number.POSITIVE_INFINITY;
}

/**
 * Measures this node's pauses, flushes and round trips, and exchanges reports of them in heartbeats. The reports
 * serve only operators: requests depend only on the round trip, which bounds the age of a heartbeat.
 *
 * ```
 * [u8 has transit][transit ms][report][count]([node][report])*
 * ```
 * The transit times of the two directions add up to a round trip, in which the difference of the clocks cancels out.
 * The further reports are from nodes that the receiver does not hear. They show it that those nodes run, and whether
 * they hear it.
 */
export class Vitals {
  symptoms = NO_SYMPTOMS;
  private readonly peers = new Map<NodeId, Peer>();
  private readonly pausedPercent = new RecentLevel();
  private readonly pauseMs = new RecentLevel();
  private readonly flushMs = new RecentLevel();
  private readonly pauses: PauseMeter;
  private readonly job: BackgroundJob;
  private startedMs = Number.POSITIVE_INFINITY;
  private watchedUntilMs = 0;
  private last = { count: 0, atMs: 0, pausedMs: 0, waitMs: 0 };

  constructor(private readonly deps: VitalsDeps) {
    this.pauses = new PauseMeter(deps.clock, () => deps.clock.monotonicMs() < this.watchedUntilMs);
    this.job = new BackgroundJob(deps.clock, () => this.sample());
  }

  start(): void {
    this.startedMs = this.deps.clock.monotonicMs();
    this.last = { ...this.last, atMs: this.startedMs + SETTLE_MS };
    this.job.wake(SETTLE_MS);
  }

  stop(): void {
    this.job.stop();
    this.pauses.stop();
  }

  /** Forgets the measurements, because the peer may come back as a new process, with another monotonic clock. */
  disconnected(id: NodeId): void {
    const peer = this.peers.get(id);
    if (peer === undefined) return;
    peer.transitMs = undefined;
    peer.roundTripMs = new RecentLevel();
    // A relayed report does not depend on this connection.
    if (peer.reportedMs === peer.heardMs) peer.report = undefined;
  }

  private ownReport(nowMs: number): NodeReport {
    const { self, members, detector } = this.deps;
    const isSettled = nowMs - Math.max(this.startedMs, detector.resumedMs) >= SETTLE_MS;
    const isUnheard = ({ id, state }: Member): boolean =>
      id !== self && state !== 'down' && !this.isHeard(id, nowMs, UNHEARD_MS);
    const unheard = members().filter(isUnheard);
    return { ...this.symptoms, isSettled, unheard: unheard.map(({ id }) => id) };
  }

  /** Returns a function that appends to the heartbeat for one peer. */
  writer(nowMs: number): (out: ByteWriter, to: NodeId) => void {
    const own = this.ownReport(nowMs);
    return (out, to) => this.write(out, to, own, nowMs);
  }

  private write(out: ByteWriter, to: NodeId, own: NodeReport, nowMs: number): void {
    const peer = this.peers.get(to);
    // The clocks drift apart, so an old transit time is useless.
    const transitMs = this.isHeard(to, nowMs, UNHEARD_MS) ? peer?.transitMs : undefined;
    out.u8(Number(transitMs !== undefined)).signed(Math.round(transitMs ?? 0));
    writeReport(out, own);
    const relayed = (peer?.report?.unheard ?? []).flatMap((id) => {
      const report = this.isHeard(id, nowMs, CURRENT_MS / 2) ? this.peers.get(id)?.report : undefined;
      return report === undefined ? [] : [{ id, report }];
    });
    out.varint(relayed.length);
    for (const { id, report } of relayed) writeReport(out.string(id), report);
  }

  /**
   * Reads the rest of a heartbeat. `sentMs` is on the sender's clock. Returns the round trip, if the sender hears this
   * node: the heartbeat was sent at most that long ago.
   */
  read(body: ByteReader, from: NodeId, sentMs: number, nowMs: number): number | undefined {
    const peer = this.peer(from);
    peer.heardMs = nowMs;
    peer.transitMs = nowMs - sentMs;
    if (body.remaining === 0) return undefined;
    const [hasTransit, transitMs] = [body.u8() === 1, body.signed()];
    if (hasTransit) peer.longestMs = Math.max(peer.longestMs ?? 0, peer.transitMs + transitMs);
    if (hasTransit) peer.shortestMs = Math.min(peer.shortestMs + FORGET_SHORTEST_MS, peer.transitMs + transitMs);
    peer.report = readReport(body);
    peer.reportedMs = nowMs;
    for (let left = body.varint(); left > 0; left--) {
      const [id, report] = [nodeId(body.string()), readReport(body)];
      if (this.isHeard(id, nowMs, CURRENT_MS)) continue;
      const other = this.peer(id);
      other.report = report;
      other.reportedMs = nowMs;
    }
    return hasTransit ? peer.transitMs + transitMs : undefined;
  }

  /** The round trip to the nearest peer, without the delays that load causes. 0 if none is known. */
  get nearestPeerMs(): number {
    let nearestMs = Number.POSITIVE_INFINITY;
    for (const { shortestMs } of this.peers.values()) nearestMs = Math.min(nearestMs, shortestMs);
    return Number.isFinite(nearestMs) ? nearestMs : 0;
  }

  /** The same for the farthest peer. */
  get farthestPeerMs(): number {
    return Math.max(0, ...[...this.peers.values()].map(({ shortestMs }) => shortestMs).filter(Number.isFinite));
  }

  /** The members with a recent report, including this node. */
  reports(): readonly ReportingNode[] {
    const { self, clock, members } = this.deps;
    const nowMs = clock.monotonicMs();
    return members().flatMap(({ id, zone, state }) => {
      if (id === self) return { id, zone, report: this.ownReport(nowMs), isCurrent: true };
      const peer = this.peers.get(id);
      if (state === 'down' || peer?.report === undefined || nowMs - peer.reportedMs >= REPORT_MS) return [];
      return { id, zone, report: peer.report, isCurrent: nowMs - peer.reportedMs < CURRENT_MS };
    });
  }

  /** The links to the members whose reports have arrived lately. */
  links(): readonly Link[] {
    const { self, clock, members } = this.deps;
    const nowMs = clock.monotonicMs();
    const ownZone = members().find(({ id }) => id === self)?.zone;
    return members().flatMap(({ id, zone }) => {
      const peer = this.peers.get(id);
      if (peer?.report === undefined || !this.isHeard(id, nowMs, REPORT_MS)) return [];
      const { roundTripMs, bestMs, report: symptoms } = peer;
      const otherZone = zone === ownZone ? undefined : zone;
      return { peer: id, otherZone, roundTripMs: roundTripMs.level, bestMs, symptoms };
    });
  }

  private sample(): Progress {
    const { clock, flushMs, cpu } = this.deps;
    const { last } = this;
    const nowMs = clock.monotonicMs();
    const forMs = Math.max(1, nowMs - last.atMs);
    const pausedMs = this.pauses.pausedMs(nowMs);
    if (forMs - last.waitMs >= LATE_MS || pausedMs > last.pausedMs) {
      this.watchedUntilMs = nowMs + WATCH_MS;
      this.pauses.start();
    }
    this.pausedPercent.add(Math.min(100, (100 * (pausedMs - last.pausedMs)) / forMs), forMs);
    this.pauseMs.add(this.pauses.takeLongestMs(nowMs), forMs);
    this.flushMs.add(flushMs(), forMs);
    this.sampleLinks(nowMs, forMs);
    const levels = {
      pausedPercent: this.pausedPercent.level,
      pauseMs: this.pauseMs.level,
      flushMs: this.flushMs.level,
    };
    this.symptoms = symptomsOf({ ...levels, cpu: cpu(), links: this.links() }, this.symptoms);
    const waitMs = SAMPLE_MS[last.count % SAMPLE_MS.length] ?? 0;
    this.last = { count: last.count + 1, atMs: nowMs, pausedMs, waitMs };
    return idle(waitMs);
  }

  private sampleLinks(nowMs: number, forMs: number): void {
    for (const [id, peer] of this.peers) {
      const { longestMs, roundTripMs } = peer;
      peer.longestMs = undefined;
      if (longestMs !== undefined) {
        roundTripMs.add(longestMs, forMs);
        peer.bestMs = Math.min(peer.bestMs + FORGET_MS, roundTripMs.level.recent);
      } else if (nowMs - peer.reportedMs >= REPORT_MS && !this.deps.members().some((member) => member.id === id))
        this.peers.delete(id);
    }
  }

  private isHeard(id: NodeId, nowMs: number, withinMs: number): boolean {
    return nowMs - (this.peers.get(id)?.heardMs ?? Number.NEGATIVE_INFINITY) < withinMs;
  }

  private peer(id: NodeId): Peer {
    return memoized(this.peers, id, () => new Peer());
  }
}
