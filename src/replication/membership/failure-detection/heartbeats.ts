import { type ByteReader, ByteWriter } from '../../../core/bytes.ts';
import type { NodeId } from '../../../core/ids.ts';
import type { Clock, Timer } from '../../../platform/contracts/ports.ts';
import type { Calls } from '../../../platform/rpc/calls.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { type Condition, type FailureDetector, HEARTBEAT_MS } from './failure-detector.ts';
import type { PeerClocks } from './peer-clocks.ts';
import type { Vitals } from './vitals.ts';

export const HEARTBEAT = defineMethod('heartbeat', 1);

export interface HeartbeatDeps {
  readonly calls: Calls;
  readonly clock: Clock;
  readonly detector: FailureDetector;
  readonly pauseDetector: PauseDetector;
  readonly peerClocks: PeerClocks;
  /** Default: heartbeats carry no reports. */
  readonly vitals?: Vitals;
  /** How far this node has flushed its log, and who is told that of its peers. It needs `vitals`. Default: none. */
  readonly flushedLogs?: { write(out: ByteWriter): void; read(body: ByteReader, from: NodeId): void };
  /** The epoch of this node's bucket properties, and who is told those of its peers. Default: none. */
  readonly properties?: { readonly epoch: number; onHeartbeat(from: NodeId, epoch: number): void };
  readonly peers: () => readonly NodeId[];
  /** Undefined until this node knows the cluster state. It sends no heartbeats until then. */
  readonly condition: () => Condition | undefined;
  readonly leader: () => NodeId | undefined;
  readonly onBeat?: () => void;
}

/** How late the leader's heartbeat may be before this node sends its own anyway. */
const LEADER_LATE_MS = 50;
/** In the order of their bits, the lowest first. */
const FLAGS = [
  'mayCoordinate',
  'isStalled',
  'isFull',
  'hasHints',
  'isCatchingUp',
  'awaitsIncarnation',
  'lacksQuorums',
  'claimsCompaction',
  'isCutOff',
  'movesLackSpace',
  'repairAwaitsMembers',
] as const;

/**
 * Sends every peer a heartbeat with this node's {@link Condition}, every {@link HEARTBEAT_MS}.
 *
 * ```
 * [u8 flags 0-7][u32 further flags][epoch][wall clock in ms][monotonic clock in ms][slowWritesMs][unheardMs][vitals]
 * [Raft id][the log's sequence at the start][the flushed one]
 * ```
 *
 * All nodes send heartbeats when the metadata group's leader does. So a node wakes up once for those of all others, not
 * once for each, and its reply to the leader's Raft message goes into the same packet.
 */
export class Heartbeats {
  private readonly out = new ByteWriter();
  private timer: Timer | undefined;
  private lastBeatMs: number;

  constructor(private readonly deps: HeartbeatDeps) {
    this.lastBeatMs = deps.clock.monotonicMs();
    deps.pauseDetector.onEnd((beganMs, endedMs) => deps.detector.resumed(beganMs, endedMs));
  }

  start(): void {
    this.wait(HEARTBEAT_MS);
    this.beat();
    this.deps.onBeat?.();
  }

  stop(): void {
    this.timer?.cancel();
    this.timer = undefined;
  }

  /** Sends a heartbeat immediately. Call it when the node's condition has changed, too. */
  beat(): void {
    const { calls, clock, detector, pauseDetector, peers, condition, vitals, properties } = this.deps;
    const nowMs = pauseDetector.check();
    this.lastBeatMs = nowMs;
    const current = condition();
    if (current === undefined) return;
    const flags = FLAGS.reduce((all, name, bit) => all | (current[name] === true ? 1 << bit : 0), 0);
    const head = this.out
      .reset()
      .u8(flags & 0xff)
      .u32(flags >>> 8)
      .varint(properties?.epoch ?? 0)
      .varint(Math.max(0, Math.floor(clock.wallMs())))
      .varint(Math.floor(nowMs))
      .varint(Math.floor(current.slowWritesMs ?? 0))
      .copy();
    const append = vitals?.writer(nowMs);
    for (const peer of peers()) {
      this.out
        .reset()
        .raw(head)
        .varint(Math.ceil(detector.unheardMs(peer, nowMs)));
      append?.(this.out, peer);
      this.deps.flushedLogs?.write(this.out);
      calls.notify(peer, HEARTBEAT, this.out.view());
    }
  }

  received(from: NodeId, body: ByteReader): void {
    const { calls, detector, peerClocks, peers, pauseDetector, leader, vitals, properties } = this.deps;
    const flags = body.u8() | (body.u32() << 8);
    const has = (name: (typeof FLAGS)[number]): boolean => (flags & (1 << FLAGS.indexOf(name))) !== 0;
    const epoch = body.varint();
    const wallMs = body.varint();
    const nowMs = pauseDetector.check();
    const sentMs = body.varint();
    calls.times.heard(from, sentMs, nowMs);
    const [slowWritesMs, unheardMs] = [body.varint(), body.varint()];
    detector.heard(from, nowMs, {
      mayCoordinate: has('mayCoordinate'),
      isStalled: has('isStalled'),
      isFull: has('isFull'),
      hasHints: has('hasHints'),
      isCatchingUp: has('isCatchingUp'),
      awaitsIncarnation: has('awaitsIncarnation'),
      lacksQuorums: has('lacksQuorums'),
      claimsCompaction: has('claimsCompaction'),
      isCutOff: has('isCutOff'),
      movesLackSpace: has('movesLackSpace'),
      repairAwaitsMembers: has('repairAwaitsMembers'),
      slowWritesMs,
      unheardMs,
    });
    const roundTripMs = vitals?.read(body, from, sentMs, nowMs);
    this.deps.flushedLogs?.read(body, from);
    if (roundTripMs !== undefined) detector.measured(from, nowMs, Math.max(0, roundTripMs));
    // A node that has left the cluster may still run.
    if (peers().includes(from)) peerClocks.heard(from, wallMs, roundTripMs);
    properties?.onHeartbeat(from, epoch);
    if (from === leader() && this.timer !== undefined) this.follow(nowMs);
  }

  /** Aligns with the leader's regular heartbeats, not with the extra ones that report a change. */
  private follow(nowMs: number): void {
    if (nowMs - this.lastBeatMs > HEARTBEAT_MS / 2) this.start();
    this.wait(HEARTBEAT_MS + LEADER_LATE_MS);
  }

  private wait(ms: number): void {
    this.timer?.cancel();
    this.timer = this.deps.clock.after(ms, () => this.start());
  }
}

/** Heartbeats, which check for pauses, are due every 350 ms at the latest. A busy process may be somewhat later. */
const PAUSE_MS = 500;

export type PauseListener = (beganMs: number, endedMs: number) => void;

/**
 * Detects that this process was paused: by a signal, with its whole machine, or by a disk. Messages that it reads
 * afterwards may have waited in its sockets meanwhile (rule no-late-writes), and the silence of others proves nothing
 * (rule no-leases).
 */
export class PauseDetector {
  private readonly listeners: PauseListener[] = [];
  private checkedMs: number;

  constructor(private readonly clock: Pick<Clock, 'monotonicMs'>) {
    this.checkedMs = clock.monotonicMs();
  }

  /** Reports each pause, before any message that has arrived since is judged. */
  onEnd(listener: PauseListener): void {
    this.listeners.push(listener);
  }

  /** Call it at every heartbeat, and before a message from outside is judged. Returns the time. */
  check(nowMs = this.clock.monotonicMs()): number {
    const beganMs = this.checkedMs;
    this.checkedMs = nowMs;
    if (nowMs - beganMs > PAUSE_MS) for (const listener of this.listeners) listener(beganMs, nowMs);
    return nowMs;
  }
}
