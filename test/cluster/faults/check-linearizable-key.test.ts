/** The checker finds what it is there to find, and nothing else. */
import { describe, expect, it } from 'vitest';
import { checkLinearizableKey } from './check-linearizable-key.ts';
import type { Attempt, LinearizableRead, LinearizableWrite, Shown } from './linearizable-history.ts';

const attempt = (
  startMs: number,
  outcome: Attempt['outcome'] = 'acknowledged',
  more: Partial<Attempt> = {},
): Attempt => ({
  ...{ node: 'n1', startMs, timeoutMs: 20, endMs: startMs + 5, outcome, shown: undefined },
  ...more,
});
const write = (id: string, attempts: Attempt[], more: Partial<LinearizableWrite> = {}): LinearizableWrite => ({
  ...{ id, client: 'c', isDelete: false, condition: 'always', ttlMs: undefined, attempts },
  ...more,
});
const remove = (id: string, attempts: Attempt[], more: Partial<LinearizableWrite> = {}): LinearizableWrite =>
  write(id, attempts, { isDelete: true, ...more });
const read = (startMs: number, id: string | null, names: Partial<Shown> = {}): LinearizableRead => ({
  ...{ client: 'r', node: 'n2', startMs, endMs: startMs + 5, shown: { id, ...names } },
});
const named = (id: string, fence: number): { shown: Shown } => ({ shown: { id, etag: `"${id}"`, fence } });

const violationIn = (writes: LinearizableWrite[], reads: LinearizableRead[] = []): string | undefined =>
  checkLinearizableKey({ writes, reads }).violation;

describe('answers of a key that are linearizable', () => {
  it('may show a write from its start, or an unknown one at any time after it', () => {
    const writes = [write('a', [attempt(0)]), write('b', [attempt(10, 'unknown')])];
    expect(violationIn(writes, [read(20, 'a'), read(30, 'a'), read(40, 'b')])).toBeUndefined();
    expect(violationIn([write('a', [attempt(10, 'acknowledged', { endMs: 50 })])], [read(20, 'a')])).toBeUndefined();
  });

  it('count a repeated write once', () => {
    const twice = write('a', [attempt(0, 'unknown'), attempt(100)]);
    expect(violationIn([twice, write('b', [attempt(50)])], [read(60, 'b'), read(200, 'b')])).toBeUndefined();
    expect(
      violationIn([twice, write('b', [attempt(50)])], [read(40, 'a'), read(60, 'b'), read(200, 'a')]),
    ).toBeDefined();
  });

  it('allow for a request that may still arrive after its client has gone on', () => {
    const unmet = attempt(10, 'unmet', { shown: { id: 'a' } });
    const late = write('b', [attempt(0, 'unanswered', { timeoutMs: 1000 }), unmet], { condition: 'absent' });
    const told = write('b', [attempt(0, 'unknown', { timeoutMs: 1000 }), unmet], { condition: 'absent' });
    const others = [write('a', [attempt(-20)]), remove('d', [attempt(30)])];
    expect(violationIn([...others, late], [read(50, 'b')])).toBeUndefined();
    expect(violationIn([...others, told], [read(50, 'b')])).toBeDefined();
  });

  it('lose a value when its time is over, and not before', () => {
    const writes = [write('a', [attempt(0)], { ttlMs: 2000 })];
    expect(violationIn(writes, [read(1000, 'a'), read(3000, null)])).toBeUndefined();
    expect(violationIn(writes, [read(1000, null)])).toBeDefined();
    expect(violationIn(writes, [read(3000, 'a')])).toBeDefined();
  });
});

describe('answers of a key that are not linearizable', () => {
  it('miss a value for a moment', () => {
    expect(violationIn([write('a', [attempt(0)])], [read(10, 'a'), read(20, null), read(30, 'a')])).toBeDefined();
  });

  it('show an older value after a newer one', () => {
    const writes = [write('a', [attempt(0)]), write('b', [attempt(10, 'unknown')])];
    expect(violationIn(writes, [read(20, 'b'), read(30, 'a')])).toBeDefined();
  });

  it('show a write that was refused, or whose condition did not hold', () => {
    expect(violationIn([write('a', [attempt(0, 'refused')])], [read(10, 'a')])).toBeDefined();
    const unmet = write('b', [attempt(10, 'unmet', named('a', 1))], { condition: 'absent' });
    expect(violationIn([write('a', [attempt(0)]), unmet], [read(20, 'a')])).toBeUndefined();
    expect(violationIn([write('a', [attempt(0)]), unmet], [read(20, 'b')])).toBeDefined();
  });

  it('let two clients create a key, or change the same value', () => {
    const create = (id: string, startMs: number) => write(id, [attempt(startMs)], { condition: 'absent' });
    expect(violationIn([create('a', 0), create('b', 10)])).toBeDefined();
    const swap = (id: string, startMs: number) => write(id, [attempt(startMs)], { condition: { is: 'a' } });
    expect(violationIn([create('a', 0), swap('b', 10)])).toBeUndefined();
    expect(violationIn([create('a', 0), swap('b', 10), swap('c', 10)])).toBeDefined();
  });

  it('refuse a write although its condition holds', () => {
    const refused = write('b', [attempt(10, 'unmet')], { condition: 'absent' });
    expect(violationIn([refused])).toBeDefined();
    expect(violationIn([write('a', [attempt(0)]), refused])).toBeDefined();
  });

  it('give a later write a lesser fence, or a write two names', () => {
    const writes = (first: number, second: number) => [
      write('a', [attempt(0, 'acknowledged', named('a', first))]),
      write('b', [attempt(10, 'acknowledged', named('b', second))]),
    ];
    expect(violationIn(writes(1, 2))).toBeUndefined();
    expect(violationIn(writes(2, 1))).toBeDefined();
    expect(violationIn(writes(1, 2), [read(20, 'b', { etag: '"b"', fence: 3 })])).toContain('b has two names');
  });
});

it('a violation is explained by the requests that matter', () => {
  const writes = Array.from({ length: 40 }, (_, i) => write(`w${i}`, [attempt(i * 20)]));
  const reads = writes.map((_, i) => read(i * 20 + 10, i === 30 ? 'w28' : `w${i}`));
  const text = violationIn(writes, reads) ?? '';
  expect(text).toContain('no order explains read -> w28');
  expect(text.split('\n').length).toBeLessThan(10);
  expect(text).not.toContain('w10');
});
