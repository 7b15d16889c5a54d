import { describe, expect, it } from 'vitest';
import { nodeId } from '../ids.ts';
import { type CallKind, HOLD_MS_MAX, PeerLateness } from './peer-lateness.ts';

const [A, B, C] = [nodeId('a'), nodeId('b'), nodeId('c')];

/** Calls each peer every 10 ms. */
class Caller {
  readonly peerLateness = new PeerLateness();
  nowMs = 0;
  private open: { id: typeof A; kind: CallKind; sentMs: number; dueMs: number }[] = [];

  constructor(distant: readonly string[] = []) {
    this.peerLateness.setPeers([A, B, C].map((id) => ({ id, isDistant: distant.includes(id) })));
  }

  /** `latencies` has those of a, b and c. */
  run(ms: number, latencies: readonly number[], kind: CallKind = 'reads'): this {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs++) {
      const { nowMs, peerLateness } = this;
      for (const call of this.open)
        if (call.dueMs <= nowMs) peerLateness.ended(call.id, call.kind, nowMs - call.sentMs, nowMs);
      this.open = this.open.filter(({ dueMs }) => dueMs > nowMs);
      if (nowMs % 10 !== 0) continue;
      for (const [i, id] of [A, B, C].entries()) {
        peerLateness.sent(id, kind, nowMs);
        this.open.push({ id, kind, sentMs: nowMs, dueMs: nowMs + (latencies[i] ?? 0) });
      }
    }
    return this;
  }

  get avoided(): readonly string[] {
    return [A, B, C].filter((id) => this.peerLateness.avoids(id, this.nowMs));
  }

  /** The share of the requests of the next 100 ms that would turn to `a`. */
  get shareOfA(): number {
    const times = Array.from({ length: 100 }, (_, i) => this.nowMs + i);
    return times.filter((ms) => !this.peerLateness.avoids(A, ms)).length / times.length;
  }
}

describe('a peer is avoided', () => {
  it('as soon as it is silent while the others reply, long before any call times out', () => {
    expect(new Caller().run(500, [1, 1, 1]).run(40, [5000, 1, 1]).avoided).toEqual([A]);
  });

  it.each(['reads', 'writes'] as const)('if its %s take several times as long as those of the others', (kind) => {
    const { avoided, peerLateness, nowMs } = new Caller().run(500, [2, 2, 2], kind).run(500, [60, 2, 3], kind);
    expect(avoided).toEqual([A]);
    expect(peerLateness.slowPeers(nowMs)).toMatchObject([{ id: A, sign: kind }]);
  });

  it('without a break while it stutters', () => {
    const caller = new Caller().run(500, [1, 1, 1]);
    for (let i = 0; i < 5; i++) expect(caller.run(200, [200, 1, 1]).run(200, [1, 1, 1]).shareOfA).toBe(0);
    expect(caller.peerLateness.isClearlySlow(A, caller.nowMs)).toBe(true);
  });

  it('in another zone, once it is far slower than it used to be', () => {
    expect(new Caller([A]).run(1000, [80, 1, 1]).run(600, [400, 1, 1]).avoided).toEqual([A]);
  });

  it('while it warms up after its return', () => {
    const caller = new Caller();
    caller.peerLateness.returned(A, 0);
    expect([caller.run(HOLD_MS_MAX - 1, [1, 1, 1]).avoided, caller.run(HOLD_MS_MAX + 1, [1, 1, 1]).avoided]).toEqual([
      [A],
      [],
    ]);
  });
});

describe('no peer is avoided', () => {
  it('if all are slow', () => {
    expect(new Caller().run(500, [1, 1, 1]).run(3000, [300, 300, 300]).peerLateness.slowPeers(3500)).toEqual([]);
  });

  it('for a delay that is shorter than the way to the other zone', () => {
    const caller = new Caller([B, C]).run(1000, [1, 80, 80]);
    expect([caller.run(500, [50, 80, 80]).avoided, caller.run(500, [200, 80, 80]).avoided]).toEqual([[], [A]]);
  });

  it('for being in a distant zone, even if its latency varies', () => {
    const caller = new Caller([A]);
    for (let i = 0; i < 20; i++) expect(caller.run(200, [80 + 30 * (i % 2), 1, 1]).avoided).toEqual([]);
  });
});

it('a peer that has recovered gets its share back gradually', () => {
  const caller = new Caller().run(5000, [60, 1, 1]).run(HOLD_MS_MAX - 200, [1, 1, 1]);
  const shares = [0, 1, 2, 3, 4].map(() => caller.run(HOLD_MS_MAX / 4, [1, 1, 1]).shareOfA);
  expect(shares).toEqual(shares.toSorted());
  expect([new Set(shares).size >= 4, shares.at(-1)]).toEqual([true, 1]);
});

it('a disk is known to be slow by comparison with the reports of the others', () => {
  const { peerLateness } = new Caller();
  peerLateness.reported(A, 300);
  expect([peerLateness.isClearlySlow(A, 0), peerLateness.isClearlySlow(B, 0)]).toEqual([true, false]);
  for (const id of [B, C]) peerLateness.reported(id, 200);
  expect([peerLateness.isClearlySlow(A, 0), peerLateness.isSlowDisk(250)]).toEqual([false, false]);
});

it('no peer is slow if all of them have returned', () => {
  const { peerLateness } = new Caller();
  const slow = () => [A, B, C].filter((id) => peerLateness.isSlow(id, 100) || peerLateness.isClearlySlow(id, 100));
  peerLateness.returned(A, 0);
  expect(slow()).toEqual([A]);
  for (const id of [B, C]) peerLateness.returned(id, 100);
  expect(slow()).toEqual([]);
});

it('hiccups are soon forgotten, and never make a peer clearly slow', () => {
  const caller = new Caller().run(500, [1, 1, 1]);
  for (let i = 0; i < 20; i++) {
    expect(caller.run(40, [40, 1, 1]).avoided).toEqual([A]);
    expect(caller.peerLateness.isClearlySlow(A, caller.nowMs)).toBe(false);
    expect(caller.run(1000, [1, 1, 1]).peerLateness.slowPeers(caller.nowMs)).toEqual([]);
  }
});

it('a peer is clearly slow if its writes are overtaken for a while, not if many are at once', () => {
  const { peerLateness } = new Caller();
  for (let i = 0; i < 100; i++) peerLateness.overtaken(A, 0);
  for (let ms = 0; ms <= 400; ms += 20) peerLateness.overtaken(B, ms);
  expect([peerLateness.isClearlySlow(A, 0), peerLateness.isClearlySlow(B, 400)]).toEqual([false, true]);
});
