import { describe, expect, it } from 'vitest';
import { busyShare } from './busy-share.ts';

const START = { user: 9000, nice: 800, sys: 700, irq: 60, idle: 5000 };
const BEFORE = { cores: [START, START], ownMs: 300 };
const IDLE = { ...START, idle: START.idle + 1000 };

describe('the share of the processors that others use', () => {
  it('ignores work before the first reading', () => {
    expect(busyShare(BEFORE, { ...BEFORE, cores: [IDLE, IDLE] })).toBe(0);
  });

  it.each(['user', 'nice', 'sys', 'irq'] as const)('counts %s time', (kind) => {
    expect(busyShare(BEFORE, { ...BEFORE, cores: [IDLE, { ...START, [kind]: START[kind] + 1000 }] })).toBe(0.5);
  });

  it('leaves out this process, and is never negative', () => {
    const cores = [IDLE, { ...START, user: START.user + 1000 }];
    expect(busyShare(BEFORE, { cores, ownMs: BEFORE.ownMs + 600 })).toBe(0.2);
    expect(busyShare(BEFORE, { cores, ownMs: BEFORE.ownMs + 1100 })).toBe(0);
  });

  it('is unknown if the system reports no cores', () => {
    expect(busyShare({ cores: [], ownMs: 0 }, { cores: [], ownMs: 1 })).toBeUndefined();
  });
});
