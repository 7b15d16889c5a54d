import { expect, it } from 'vitest';
import { nodeId } from '../../../core/ids.ts';
import { PeerClocks } from './peer-clocks.ts';

const [n2, n3] = ['n2', 'n3'].map(nodeId) as [ReturnType<typeof nodeId>, ReturnType<typeof nodeId>];

function clocks() {
  const time = { wall: 1_000_000, monotonic: 0 };
  const own = new PeerClocks({ wallMs: () => time.wall, monotonicMs: () => time.monotonic });
  return { time, own };
}

it('a node alone is right', () => {
  const { own } = clocks();
  expect([own.agrees, own.isAhead, own.nowMs()]).toEqual([true, false, 1_000_000]);
});

it('of three, the one that differs from both others is wrong, and goes by their time', () => {
  const { own } = clocks();
  for (const peer of [n2, n3]) own.heard(peer, 1_000_000 - 3000);
  expect([own.agrees, own.isAhead, own.nowMs()]).toEqual([false, true, 1_000_000 - 3000]);
  const { own: behind } = clocks();
  for (const peer of [n2, n3]) behind.heard(peer, 1_000_000 + 3000);
  expect([behind.agrees, behind.isAhead, behind.nowMs()]).toEqual([false, false, 1_000_000 + 3000]);
  const { own: right } = clocks();
  right.heard(n2, 1_000_000 + 60_000);
  right.heard(n3, 1_000_000);
  expect([right.agrees, right.isAhead]).toEqual([true, false]);
});

it('reports no skew that a delay can explain, although it leaves LWW writes to others meanwhile', () => {
  const { own, time } = clocks();
  for (const roundTripMs of [undefined, undefined, undefined, undefined, 700]) {
    time.wall += 700;
    time.monotonic += 700;
    own.heard(n2, time.wall - 650, roundTripMs);
    own.heard(n3, time.wall - 1300, roundTripMs && 2 * roundTripMs);
    expect([own.isAhead, own.skewOf(n3), own.provenSkewMs]).toEqual([true, 0, 0]);
  }
});

it('a proven skew outlasts a delay', () => {
  const { own, time } = clocks();
  for (const roundTripMs of [10, 5000, undefined]) {
    own.heard(n2, time.wall - 3010, roundTripMs);
    expect(own.provenSkewMs).toBe(3000);
  }
});

it('each can tell whose clock is wrong', () => {
  const { own, time } = clocks();
  own.heard(n2, time.wall + 60_000, 1);
  own.heard(n3, time.wall - 4, 1);
  expect([own.skewOf(n2), own.skewOf(n3)]).toEqual([60_000, -3]);
  own.disconnected(n2);
  expect(own.skewOf(n2)).toBe(0);
});

it('of two, the one that is ahead is wrong, so that one goes on writing', () => {
  const { own: ahead } = clocks();
  ahead.heard(n2, 1_000_000 - 3000);
  const { own: behind } = clocks();
  behind.heard(n2, 1_000_000 + 3000);
  expect([ahead.isAhead, behind.isAhead]).toEqual([true, false]);
});

it('a heartbeat that was long under way says nothing against this clock', () => {
  const { own } = clocks();
  own.heard(n2, 1_000_000 - 2);
  for (let i = 0; i < 5; i++) own.heard(n2, 1_000_000 - 4000);
  expect(own.agrees).toBe(true);
});

it('a jump of this clock is noticed with the next heartbeats, and not forgotten when the peers have gone', () => {
  const { own, time } = clocks();
  for (const peer of [n2, n3]) own.heard(peer, 1_000_000);
  time.wall += 10_000;
  expect(own.nowMs()).toBe(1_000_000);
  for (const peer of [n2, n3]) own.heard(peer, 1_000_000);
  expect([own.isAhead, own.nowMs()]).toEqual([true, 1_000_000]);
  own.disconnected(n2);
  own.disconnected(n3);
  expect([own.agrees, own.isAhead, own.nowMs()]).toEqual([false, false, 1_000_000]);
  time.wall -= 10_000;
  own.heard(n2, 1_000_000);
  expect(own.agrees).toBe(true);
});

it('a node that is left alone by all others goes by its own clock', () => {
  const { own, time } = clocks();
  for (const peer of [n2, n3]) own.heard(peer, 1_000_000);
  for (const peer of [n2, n3]) own.disconnected(peer);
  time.wall += 60_000;
  expect(own.nowMs()).toBe(1_000_000);
  own.keepOnly([{ id: n2 }]);
  expect(own.nowMs()).toBe(1_000_000);
  own.keepOnly([]);
  expect(own.nowMs()).toBe(1_060_000);
});

it('a jump during a pause does not turn the time back, though the heartbeats after it are old', () => {
  const { own, time } = clocks();
  for (const peer of [n2, n3]) own.heard(peer, 1_000_000);
  time.monotonic += 5000;
  time.wall += 5000 + 3_600_000;
  for (const peer of [n2, n3]) {
    own.heard(peer, 1_000_300);
    expect(own.nowMs()).toBe(1_005_000);
  }
});

it('heartbeats that are delayed for long do not set the time back, but a clock that differs by more does', () => {
  const { own, time } = clocks();
  const hearForAMinute = (behindMs: number, roundTripMs: number) => {
    for (let i = 0; i < 200; i++) {
      time.wall += 300;
      time.monotonic += 300;
      for (const peer of [n2, n3]) own.heard(peer, time.wall - behindMs, roundTripMs);
    }
    return time.wall - own.nowMs();
  };
  expect([hearForAMinute(0, 0), hearForAMinute(2500, 5000), hearForAMinute(62_500, 5000)]).toEqual([0, 0, 57_500]);
});
