import { beforeEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNetwork, peersInMemory } from '../../../../test/support/memory-network.ts';
import { TestLogger } from '../../../../test/support/storage.ts';
import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { type NodeId, nodeId } from '../../../core/ids.ts';
import { Calls } from '../../../platform/rpc/calls.ts';
import type { NoticeHandler } from '../../../platform/rpc/incoming.ts';
import type { Method } from '../../../platform/rpc/method.ts';
import { systemRandom } from '../../../platform/system/system-random.ts';
import {
  type Condition,
  FailureDetector,
  FLAP_WINDOW_MS,
  FLAPS,
  HEARTBEAT_MS,
  STALLED_MS,
  STEADY_MS,
  SUSPECT_AFTER_MS,
} from './failure-detector.ts';
import { HEARTBEAT, Heartbeats, PauseDetector } from './heartbeats.ts';
import { PeerClocks } from './peer-clocks.ts';

const peer = nodeId('n2');

describe('the failure detector', () => {
  it('takes the round trip to a peer from its latest heartbeats, except for a single late one', () => {
    const detector = new FailureDetector();
    detector.connected(peer);
    const estimates = [1, 1, 900, 200, 1, 1, 1, 1, 1].map((ms) => {
      detector.measured(peer, 1000, ms);
      return detector.roundTripMs(peer);
    });
    expect(estimates).toEqual([0, 1, 1, 200, 200, 200, 200, 200, 1]);
  });

  it('takes an unknown and an unconnected peer for down', () => {
    const detector = new FailureDetector();
    expect(detector.seenAs(peer, 0)).toBe('down');
    detector.connected(peer);
    detector.heard(peer, 10, { mayCoordinate: true });
    detector.disconnected(peer, 10);
    expect(detector.seenAs(peer, 10)).toBe('down');
    expect(detector.mayCoordinate(peer, 10)).toBe(false);
  });

  it('suspects a connected peer that is silent, until it is heard again', () => {
    const detector = new FailureDetector();
    detector.connected(peer);
    expect(detector.seenAs(peer, 100)).toBe('suspect');
    detector.heard(peer, 100, { mayCoordinate: false });
    expect(detector.seenAs(peer, 100 + SUSPECT_AFTER_MS)).toBe('up');
    expect(detector.seenAs(peer, 101 + SUSPECT_AFTER_MS)).toBe('suspect');
    detector.heard(peer, 200 + SUSPECT_AFTER_MS, { mayCoordinate: false });
    expect(detector.isUp(peer, 200 + SUSPECT_AFTER_MS)).toBe(true);
  });

  it('lets a peer coordinate only while it is up and says that it may', () => {
    const detector = new FailureDetector();
    detector.connected(peer);
    expect(detector.mayCoordinate(peer, 0)).toBe(false);
    detector.heard(peer, 0, { mayCoordinate: true });
    expect(detector.mayCoordinate(peer, 0)).toBe(true);
    expect(detector.mayCoordinate(peer, SUSPECT_AFTER_MS + 1)).toBe(false);
    detector.heard(peer, SUSPECT_AFTER_MS + 1, { mayCoordinate: false });
    expect(detector.mayCoordinate(peer, SUSPECT_AFTER_MS + 1)).toBe(false);
  });

  it('forgets a right to coordinate with the connection: the peer may have restarted', () => {
    const detector = new FailureDetector();
    detector.connected(peer);
    detector.heard(peer, 0, { mayCoordinate: true });
    detector.disconnected(peer, 10);
    detector.connected(peer);
    expect(detector.mayCoordinate(peer, 1)).toBe(false);
  });
});

describe('a peer that comes and goes', () => {
  /** A peer that was lost `times` within a few milliseconds from 0 on, and is back at 100. */
  function flapping(times: number): FailureDetector {
    const detector = new FailureDetector();
    for (let i = 0; i < times; i++) {
      detector.connected(peer);
      detector.heard(peer, i, { mayCoordinate: true });
      detector.disconnected(peer, i);
    }
    detector.connected(peer);
    detector.heard(peer, 100, { mayCoordinate: true });
    return detector;
  }

  it('is not said to when it was lost now and then', () => {
    expect(flapping(FLAPS - 1).isFlapping(peer, 100)).toBe(false);
    expect(new FailureDetector().isFlapping(peer, 100)).toBe(false);
  });

  it('is said to until it has been heard steadily, and counts while it is there', () => {
    const detector = flapping(FLAPS);
    for (let nowMs = 100; nowMs < 100 + STEADY_MS; nowMs += HEARTBEAT_MS) {
      detector.heard(peer, nowMs, { mayCoordinate: true });
      expect(detector.isFlapping(peer, nowMs)).toBe(true);
      expect(detector.mayCoordinate(peer, nowMs)).toBe(true);
    }
    detector.heard(peer, 100 + STEADY_MS, { mayCoordinate: true });
    expect(detector.isFlapping(peer, 100 + STEADY_MS)).toBe(false);
  });

  it('is said to while it is not heard of, be it connected or not', () => {
    const detector = flapping(FLAPS);
    detector.disconnected(peer, 2000);
    expect(detector.isFlapping(peer, 5000)).toBe(true);
    detector.connected(peer);
    expect(detector.isFlapping(peer, 5000)).toBe(true);
  });

  it('is given another chance once that is long ago', () => {
    const detector = flapping(FLAPS);
    detector.disconnected(peer, 200);
    detector.connected(peer);
    detector.heard(peer, 300 + FLAP_WINDOW_MS, { mayCoordinate: true });
    expect(detector.isFlapping(peer, 300 + FLAP_WINDOW_MS)).toBe(false);
  });

  it('counts as lost, too, when it was silent for longer than a suspect may be', () => {
    const detector = new FailureDetector();
    detector.connected(peer);
    const gapMs = SUSPECT_AFTER_MS + 1;
    for (let i = 0; i <= FLAPS; i++) detector.heard(peer, i * gapMs, { mayCoordinate: true });
    expect(detector.losses).toBe(FLAPS);
    expect(detector.isFlapping(peer, FLAPS * gapMs)).toBe(true);
    detector.heard(peer, FLAPS * gapMs + STEADY_MS, { mayCoordinate: true });
    expect(detector.isFlapping(peer, FLAPS * gapMs + STEADY_MS)).toBe(false);
  });

  it('is not lost once more with each attempt to connect that fails', () => {
    const detector = new FailureDetector();
    detector.connected(peer);
    for (let i = 0; i < 10; i++) detector.disconnected(peer, i);
    expect(detector.losses).toBe(1);
    expect(detector.seenAs(peer, 10)).toBe('down');
  });
});

describe('a peer that is heard of and does not get its work done', () => {
  const WAITED_MS = 2 * SUSPECT_AFTER_MS;

  /** A peer with a heartbeat at this time, and no gap before it. */
  function heardAt(nowMs: number): FailureDetector {
    const detector = new FailureDetector();
    detector.connected(peer);
    detector.heard(peer, nowMs, { mayCoordinate: true });
    return detector;
  }

  it('is stalled as long as it says that its disk hangs: there, but chosen after others', () => {
    const detector = heardAt(0);
    expect(detector.isSteady(peer, 0)).toBe(true);
    detector.heard(peer, 10, { mayCoordinate: true, isStalled: true });
    expect(detector.seenAs(peer, 10)).toBe('stalled');
    expect([detector.isUp(peer, 10), detector.mayCoordinate(peer, 10)]).toEqual([true, true]);
    expect(detector.isSteady(peer, 10)).toBe(false);
    detector.heard(peer, 20, { mayCoordinate: true });
    expect(detector.isSteady(peer, 20)).toBe(true);
  });

  it('is flapping when its disk hangs again and again', () => {
    const detector = heardAt(0);
    for (let i = 0; i < FLAPS; i++)
      for (const hangs of [true, false]) detector.heard(peer, i, { mayCoordinate: true, isStalled: hangs });
    expect(detector.losses).toBe(FLAPS);
    expect([detector.seenAs(peer, FLAPS), detector.isSteady(peer, FLAPS)]).toEqual(['up', false]);
    detector.heard(peer, STEADY_MS, { mayCoordinate: true });
    expect(detector.isSteady(peer, STEADY_MS + FLAPS)).toBe(true);
  });

  it('is stalled for a while after a call that it left unanswered, and then tried again', () => {
    const detector = heardAt(WAITED_MS);
    detector.timedOut(peer, WAITED_MS, SUSPECT_AFTER_MS);
    detector.timedOut(peer, WAITED_MS + 1, SUSPECT_AFTER_MS);
    expect(detector.losses).toBe(1);
    detector.heard(peer, WAITED_MS + STALLED_MS, { mayCoordinate: true });
    expect(detector.seenAs(peer, WAITED_MS + STALLED_MS)).toBe('stalled');
    expect(detector.seenAs(peer, WAITED_MS + STALLED_MS + 1)).toBe('up');
  });

  it('is not stalled where every other peer leaves calls unanswered, too: that is load, or this node itself', () => {
    const detector = heardAt(WAITED_MS);
    const other = nodeId('n3');
    detector.connected(other);
    detector.heard(other, WAITED_MS, { mayCoordinate: true });
    const seen = () => [peer, other].map((one) => detector.seenAs(one, WAITED_MS));
    detector.timedOut(peer, WAITED_MS, WAITED_MS);
    expect(seen()).toEqual(['stalled', 'up']);
    detector.timedOut(other, WAITED_MS, WAITED_MS);
    expect(seen()).toEqual(['up', 'up']);
    // Each peer reports its own disk.
    detector.heard(other, WAITED_MS, { mayCoordinate: true, isStalled: true });
    expect(seen()).toEqual(['up', 'stalled']);
  });

  it('is not judged by a call that had little time', () => {
    const detector = heardAt(WAITED_MS);
    detector.timedOut(peer, WAITED_MS, SUSPECT_AFTER_MS - 1);
    expect(detector.seenAs(peer, WAITED_MS)).toBe('up');
  });

  it('is not suspected for silence during a short pause of this node (no-leases)', () => {
    const detector = heardAt(0);
    detector.resumed(250, 1150);
    expect([1150, 1900, 1901].map((ms) => detector.seenAs(peer, ms))).toEqual(['up', 'up', 'suspect']);
  });

  it('is not judged by a call through which this node itself was paused (no-leases)', () => {
    const detector = heardAt(0);
    // Whichever is noticed first, the pause or the timeout of the call.
    detector.timedOut(peer, WAITED_MS, WAITED_MS);
    detector.resumed(0, WAITED_MS);
    detector.timedOut(peer, WAITED_MS + 1, WAITED_MS);
    expect(detector.seenAs(peer, WAITED_MS + 1)).toBe('up');
    detector.heard(peer, 2 * WAITED_MS, { mayCoordinate: true });
    detector.timedOut(peer, 2 * WAITED_MS, WAITED_MS);
    expect(detector.seenAs(peer, 2 * WAITED_MS)).toBe('stalled');
  });

  it('is not judged by calls that it has said it would not answer soon', () => {
    const detector = heardAt(WAITED_MS);
    for (const [mayCoordinate, hangs] of [
      [false, false],
      [true, true],
    ] as const) {
      detector.heard(peer, WAITED_MS, { mayCoordinate, isStalled: hangs });
      detector.timedOut(peer, WAITED_MS, WAITED_MS);
      detector.heard(peer, WAITED_MS, { mayCoordinate: true });
      expect(detector.seenAs(peer, WAITED_MS)).toBe('up');
    }
  });

  it('is judged anew when it connects again', () => {
    const detector = heardAt(WAITED_MS);
    detector.timedOut(peer, WAITED_MS, WAITED_MS);
    detector.disconnected(peer, WAITED_MS);
    detector.connected(peer);
    detector.heard(peer, WAITED_MS, { mayCoordinate: true });
    expect(detector.seenAs(peer, WAITED_MS)).toBe('up');
  });
});

describe('heartbeats', () => {
  const self = nodeId('n1');
  let clock: ManualClock;
  let detector: FailureDetector;
  let heartbeats: Heartbeats;
  let condition: Condition | undefined;
  let leader: NodeId | undefined;
  let received: { readonly atMs: number; readonly byte: number }[];

  const heartbeat = (flags: number): ByteReader =>
    new ByteReader(new ByteWriter().u8(flags).u32(0).varint(0).varint(0).varint(0).varint(0).varint(0).copy());

  function callsOf(
    network: MemoryNetwork,
    id: typeof self,
    other: typeof self,
    notices: ReadonlyMap<Method, NoticeHandler>,
  ) {
    const transport = network.transport(id);
    transport.setPeers(peersInMemory(other));
    const calls = new Calls({ transport, clock, random: systemRandom(), logger: new TestLogger() });
    for (const [method, handler] of notices) calls.listen(method, handler);
    return calls;
  }

  beforeEach(async () => {
    clock = new ManualClock();
    detector = new FailureDetector();
    condition = { mayCoordinate: false };
    leader = undefined;
    received = [];
    const network = new MemoryNetwork(clock);
    const calls = callsOf(network, self, peer, new Map());
    const take = (_: unknown, body: ByteReader) => void received.push({ atMs: clock.monotonicMs(), byte: body.u8() });
    await calls.start();
    await callsOf(network, peer, self, new Map([[HEARTBEAT, take]])).start();
    detector.connected(peer);
    detector.heard(peer, 0, { mayCoordinate: false });
    heartbeats = new Heartbeats({
      ...{ calls, clock, detector, peers: () => [peer], peerClocks: new PeerClocks(clock) },
      pauseDetector: new PauseDetector(clock),
      condition: () => condition,
      leader: () => leader,
    });
  });

  it('come in time to keep a peer from being suspected, and stop with the node', () => {
    heartbeats.start();
    clock.advance(4 * HEARTBEAT_MS);
    expect(received.map(({ atMs }) => atMs)).toEqual([0, 1, 2, 3, 4].map((beat) => beat * HEARTBEAT_MS));
    expect(HEARTBEAT_MS * 3).toBeLessThan(SUSPECT_AFTER_MS);
    heartbeats.stop();
    clock.advance(10 * HEARTBEAT_MS);
    expect(received).toHaveLength(5);
  });

  it('come together with those of the leader, and by themselves when it is silent', () => {
    leader = peer;
    heartbeats.start();
    const ofLeader = (): void => heartbeats.received(peer, heartbeat(0));
    clock.advance(200);
    ofLeader();
    clock.advance(HEARTBEAT_MS);
    ofLeader();
    // It reports a change: no heartbeat is due yet.
    clock.advance(10);
    ofLeader();
    clock.advance(2 * HEARTBEAT_MS);
    expect(received.map(({ atMs }) => atMs)).toEqual([0, 200, 500, 860]);
    heartbeats.stop();
    ofLeader();
    clock.advance(10 * HEARTBEAT_MS);
    expect(received).toHaveLength(4);
  });

  it('are not sent before the node knows the cluster state', () => {
    condition = undefined;
    heartbeats.start();
    clock.advance(4 * HEARTBEAT_MS);
    expect(received).toEqual([]);
  });

  it('say at once when the right to coordinate has changed', () => {
    heartbeats.start();
    clock.advance(1);
    condition = { mayCoordinate: true };
    heartbeats.beat();
    clock.advance(0);
    expect(received.map(({ byte }) => byte)).toEqual([0, 1]);
  });

  it('tell of a disk that hangs or is full, beside the right to coordinate', () => {
    condition = { isStalled: true, isFull: true, mayCoordinate: true };
    heartbeats.beat();
    clock.advance(0);
    const [{ byte } = { byte: 0 }] = received;
    heartbeats.received(peer, heartbeat(byte));
    expect(detector.seenAs(peer, clock.monotonicMs())).toBe('stalled');
    expect(detector.isFull(peer)).toBe(true);
    expect(detector.mayCoordinate(peer, clock.monotonicMs())).toBe(true);
  });

  it('make no suspects of the others after a pause of this node itself (no-leases)', () => {
    heartbeats.beat();
    clock.advance(10 * SUSPECT_AFTER_MS);
    heartbeats.beat();
    expect(detector.seenAs(peer, clock.monotonicMs())).toBe('up');
    clock.advance(SUSPECT_AFTER_MS + 1);
    expect(detector.seenAs(peer, clock.monotonicMs())).toBe('suspect');
  });

  it('leave a silent peer a suspect as long as this node was running', () => {
    heartbeats.start();
    clock.advance(10 * SUSPECT_AFTER_MS);
    expect(detector.seenAs(peer, clock.monotonicMs())).toBe('suspect');
  });
});
