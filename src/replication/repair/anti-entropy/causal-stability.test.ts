import { beforeEach, describe, expect, it } from 'vitest';
import { actor } from '../../../../test/support/causality.ts';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { openReplica } from '../../../../test/support/replicas.ts';
import { dotSetOf, EMPTY_DOTS } from '../../../core/causality/dot-set.ts';
import { timestampAt } from '../../../core/causality/timestamp.ts';
import { nodeId, partition } from '../../../core/ids.ts';
import { FailureDetector, HEARTBEAT_MS } from '../../membership/failure-detection/failure-detector.ts';
import { PeerClocks } from '../../membership/failure-detection/peer-clocks.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import type { Replicas } from '../../replica/replicas.ts';
import { CausalStability } from './causal-stability.ts';

const view = new MembershipView(new History(createCommand()).present);
const others = view.state.members.map(({ id }) => id).filter((id) => id !== nodeId('n1'));
const place = partition(0);

let clock: ManualClock;
let detector: FailureDetector;
let peerClocks: PeerClocks;
let stability: CausalStability;
let replicas: Replicas;

beforeEach(async () => {
  clock = new ManualClock();
  peerClocks = new PeerClocks(clock);
  detector = new FailureDetector();
  for (const peer of others) detector.connected(peer);
  replicas = await openReplica(() => view);
  stability = new CausalStability({
    ...{ self: nodeId('n1'), clock, detector, currentView: () => view },
    peerClocks,
    hints: { emptySinceMs: 0 },
    replicas,
  });
});

const pass = (ms: number, hasHints = false): void => {
  for (let i = 0; i < ms; i += HEARTBEAT_MS) {
    clock.advance(HEARTBEAT_MS);
    for (const peer of others) detector.heard(peer, clock.monotonicMs(), { mayCoordinate: true, hasHints });
    for (const peer of others) detector.measured(peer, clock.monotonicMs(), 0);
  }
};
const syncWith = (peers: typeof others, causalClock = EMPTY_DOTS): void => {
  for (const peer of peers)
    replicas.of(place).sync.peer(peer).completedSync = {
      startedMs: clock.monotonicMs(),
      since: view.since(place),
      causalClock,
    };
};

describe('no older write can arrive any more', () => {
  it('once this node has asked every other owner, some time after the stamp', () => {
    pass(600);
    const timestamp = timestampAt(clock.wallMs());
    syncWith(others);
    pass(3000);
    expect(stability.isStable(place, timestamp)).toBe(false);
    syncWith(others.slice(1));
    expect(stability.isStable(place, timestamp)).toBe(false);
    syncWith(others);
    expect(stability.isStable(place, timestamp)).toBe(true);
  });

  it('unless a member had a hint after that, be it that nobody has looked meanwhile', () => {
    pass(600);
    expect(stability.isStable(place, timestampAt(clock.wallMs()))).toBe(false);
    const timestamp = timestampAt(clock.wallMs());
    pass(3000, true);
    syncWith(others);
    pass(3000);
    expect(stability.isStable(place, timestamp)).toBe(false);
    syncWith(others);
    expect(stability.isStable(place, timestamp)).toBe(true);
  });

  it('unless this node stood still, and a member that has fallen silent may have taken a hint meanwhile', () => {
    pass(600);
    const timestamp = timestampAt(clock.wallMs());
    pass(600);
    const beganMs = clock.monotonicMs();
    clock.advance(60_000);
    detector.resumed(beganMs, clock.monotonicMs());
    const [silent, ...current] = others;
    // Its heartbeats from before it stored the hint have waited here.
    if (silent !== undefined) detector.heard(silent, clock.monotonicMs(), { mayCoordinate: true, hasHints: false });
    for (let ms = 0; ms < 5000; ms += 100) {
      clock.advance(100);
      for (const peer of current) detector.heard(peer, clock.monotonicMs(), { mayCoordinate: true });
      for (const peer of current) detector.measured(peer, clock.monotonicMs(), 0);
      syncWith(others);
      expect(stability.isStable(place, timestamp)).toBe(false);
    }
    pass(3000);
    syncWith(others);
    expect(stability.isStable(place, timestamp)).toBe(true);
  });
});

it('a jump of the clocks neither makes earlier syncs count, nor shortens a timeout', () => {
  pass(30_000);
  syncWith(others);
  const end = timestampAt(clock.wallMs() + 10_000);
  const verdicts = () => [stability.isStable(place, end), stability.isStable(place, end, undefined, 10_000)];
  for (const peer of others) peerClocks.heard(peer, clock.wallMs() + 60_000);
  expect(verdicts()).toEqual([false, false]);
  pass(3000);
  syncWith(others);
  expect(verdicts()).toEqual([true, false]);
  pass(10_000);
  syncWith(others);
  expect(verdicts()).toEqual([true, true]);
});

it('nothing can arrive of an owner that does not know of a write, once each has had it in the clock of which this node has all', () => {
  pass(600);
  const [timestamp, known] = [timestampAt(clock.wallMs()), { actor: actor(1), counter: 1 }];
  pass(3000);
  syncWith(others.slice(1), dotSetOf([known]));
  syncWith(others.slice(0, 1));
  expect([stability.isStable(place, timestamp), stability.isStable(place, timestamp, known)]).toEqual([true, false]);
  syncWith(others, dotSetOf([known]));
  expect(stability.isStable(place, timestamp, known)).toBe(true);
});
