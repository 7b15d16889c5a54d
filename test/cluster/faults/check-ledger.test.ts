/** The checker finds what it is there to find, and nothing else. */
import { describe, expect, it } from 'vitest';
import { checkKey, type Showing, survivors, type Violation } from './check-ledger.ts';
import type { KeyHistory, Read, Write } from './ledger.ts';

/** So long after its start an unknown write may still be carried out. */
const LATE_MS = 1000;

const write = (id: string, startMs: number, more: Partial<Write> = {}): Write => ({
  ...{ id, kind: 'put', isBlind: false, replaced: [], startMs, endMs: startMs + 5, outcome: 'acknowledged' },
  ...more,
});
const blind = (id: string, startMs: number, more: Partial<Write> = {}): Write =>
  write(id, startMs, { isBlind: true, ...more });
const remove = (id: string, startMs: number, replaced: readonly string[], more: Partial<Write> = {}): Write =>
  write(id, startMs, { kind: 'delete', replaced, ...more });
/** `coordinator`: the node that carried it out; `heldBy`: the owners that had it when it was acknowledged. */
const at = (coordinator: string, ...heldBy: string[]): Partial<Write> => ({ coordinator, heldBy });
const unknown: Partial<Write> = { outcome: 'unknown' };
const read = (startMs: number, ...shown: string[]): Read => ({ startMs, endMs: startMs + 5, shown });

const showing = (by: string, ...ids: string[]): Showing => ({
  ...{ by, look: 'through nodes', ids, etag: ids.join(), context: 'c' },
});
const history = (writes: readonly Write[], reads: readonly Read[] = []): KeyHistory => ({
  ...{ key: 'k', isStrict: true, writes, reads },
});

/** What is found when all nodes show the same values. */
function found(writes: readonly Write[], shown: readonly string[], reads: readonly Read[] = []): Violation['kind'][] {
  const showings = [showing('n1', ...shown), showing('n2', ...shown)];
  return checkKey(history(writes, reads), showings, LATE_MS).map(({ kind }) => kind);
}

describe('an acknowledged put that is gone', () => {
  it('is lost', () => {
    expect(found([write('a', 0)], [])).toEqual(['lost']);
    expect(found([write('a', 0), write('b', 10)], ['b'])).toEqual(['lost']);
  });

  it('may have lost its race with a blind delete, unless it was read after that', () => {
    const readFrom = ['n1', 'n2'];
    const put = blind('a', 10, { readFrom });
    const deleteAt = (startMs: number) => remove('d', startMs, [], { isBlind: true, readFrom });
    expect(found([put, deleteAt(12)], [], [read(20)])).toEqual([]);
    expect(found([put, deleteAt(12)], [], [read(20, 'a')])).toEqual(['lost']);
    expect(found([put, deleteAt(0)], [])).toEqual(['lost']);
    expect(found([write('a', 10), deleteAt(12)], [])).toEqual(['lost']);
  });

  it('is lost when only some nodes still show it', () => {
    const showings = [showing('n1', 'a'), showing('n2')];
    expect(checkKey(history([write('a', 0)]), showings, LATE_MS).map(({ kind }) => kind)).toEqual([
      'lost',
      'disagreement',
    ]);
  });

  it('is not lost when a write that is there had been shown it, directly or over others', () => {
    const chain = [
      write('a', 0),
      write('b', 10, { replaced: ['a'], outcome: 'unknown' }),
      write('c', 20, { replaced: ['b'] }),
    ];
    expect(found(chain, ['c'])).toEqual([]);
    expect(found(chain.slice(0, 2), ['b'])).toEqual([]);
  });

  it('is lost when the write that had been shown it is not there either', () => {
    expect(found([write('a', 0), write('b', 10, { replaced: ['a'], outcome: 'unknown' })], [])).toEqual(['lost']);
  });

  it('is lost when the write that had been shown it was refused', () => {
    expect(found([write('a', 0), write('b', 10, { replaced: ['a'], outcome: 'refused' })], [])).toEqual(['lost']);
    expect(found([write('a', 0), remove('d', 10, ['a'], { outcome: 'refused' })], [])).toEqual(['lost']);
  });

  it('is not lost when a delete may have removed it', () => {
    expect(found([write('a', 0), remove('d', 10, ['a'])], [])).toEqual([]);
    expect(found([write('a', 0), remove('d', 10, ['a'], { outcome: 'unknown', endMs: undefined })], [])).toEqual([]);
  });

  it('is lost when the delete had not been shown it', () => {
    expect(found([write('a', 0), write('b', 10), remove('d', 20, ['a'])], [])).toEqual(['lost']);
  });
});

describe('a blind write that was acknowledged', () => {
  it('has replaced what its answer names, whatever came first', () => {
    expect(found([write('a', 0), blind('b', 10, { replaced: ['a'] })], ['b'])).toEqual([]);
    expect(found([blind('a', 0), blind('b', 3, { replaced: ['a'] })], ['b'])).toEqual([]);
    expect(found([blind('a', 0, { replaced: ['b'] }), blind('b', 3)], ['a'])).toEqual([]);
  });

  it('has replaced nothing else', () => {
    expect(found([write('a', 0), blind('b', 10)], ['b'])).toEqual(['lost']);
    expect(found([write('a', 0), remove('d', 10, [], { isBlind: true })], [])).toEqual(['lost']);
    expect(found([blind('a', 0), blind('b', 3)], [])).toEqual(['lost', 'lost']);
  });

  it('may have replaced an unknown one, which nobody can name, and with it what that had replaced', () => {
    const unnamed = [write('a', 0), blind('u', 10, unknown), blind('b', 20)];
    expect(found(unnamed, ['b'])).toEqual([]);
    expect(found([write('a', 0), write('u', 10, { replaced: ['a'], ...unknown }), blind('b', 20)], ['b'])).toEqual([]);
  });

  it('has not replaced an unknown one that began after its end', () => {
    const writes = [write('a', 0), blind('b', 10), write('u', 20, { replaced: ['a'], ...unknown })];
    expect(found(writes, ['b'])).toEqual(['lost']);
  });
});

describe('a blind write whose outcome is unknown', () => {
  it('may have replaced what was there, or has come meanwhile, but must be there then', () => {
    expect(found([write('a', 0), blind('u', 10, unknown)], ['u'])).toEqual([]);
    expect(found([blind('u', 0, unknown), write('a', LATE_MS - 1)], ['u'])).toEqual([]);
    expect(found([blind('u', 0, unknown), write('a', 10)], [])).toEqual(['lost']);
  });

  it('may have removed what was there, or has come meanwhile, when it is a delete', () => {
    const removal = remove('u', 0, [], { isBlind: true, ...unknown });
    expect(found([removal, write('a', LATE_MS - 1)], [])).toEqual([]);
    expect(found([removal, write('a', LATE_MS - 1)], ['a'])).toEqual([]);
  });

  it('excuses nothing that begins when it can no longer be carried out', () => {
    const removal = remove('u', 0, [], { isBlind: true, ...unknown, endMs: undefined });
    expect(found([removal, write('a', LATE_MS + 1)], [])).toEqual(['lost']);
    expect(found([blind('u', 0, unknown), write('a', LATE_MS + 1)], ['u'])).toEqual(['lost']);
  });
});

describe('a value that a later blind write was to replace', () => {
  it('must not be there when its coordinator or another owner of both had it', () => {
    const value = write('a', 0, at('n1', 'n1', 'n2'));
    for (const coordinator of ['n1', 'n2']) {
      const removal = remove('d', 10, [], { isBlind: true, ...at(coordinator) });
      expect(found([value, removal], ['a'])).toEqual(['kept']);
      expect(found([value, blind('b', 10, at(coordinator))], ['a', 'b'])).toEqual(['kept']);
    }
    expect(found([value, blind('b', 10, at('n3', 'n3', 'n1'))], ['a', 'b'])).toEqual(['kept']);
  });

  it('must not come back when it was replaced, wherever that was', () => {
    const value = write('a', 0, at('n1', 'n1', 'n2'));
    const removal = remove('d', 10, ['a'], { isBlind: true, ...at('n3', 'n3') });
    expect(found([value, removal], ['a'])).toEqual(['back']);
    expect(found([value, removal], [])).toEqual([]);
  });

  it('may stay when all that took the write had perhaps missed it, and is counted', () => {
    const writes = [write('a', 0, at('n1', 'n1', 'n2')), blind('b', 10, at('n3', 'n3', 'n4'))];
    expect(found(writes, ['a', 'b'])).toEqual([]);
    expect(survivors(history(writes), [showing('n1', 'a', 'b')])).toEqual(['a']);
  });

  it('may stay when the two were under way at the same time, or the later one is unknown', () => {
    const value = write('a', 0, at('n1', 'n1', 'n2'));
    for (const other of [blind('b', 3, at('n1')), blind('b', 10, unknown)]) {
      expect(found([value, other], ['a', 'b'])).toEqual([]);
      expect(survivors(history([value, other]), [showing('n1', 'a', 'b')])).toEqual([]);
    }
  });

  it('must not be shown by a strict read that begins after that', () => {
    const writes = [write('a', 0, at('n1', 'n1')), blind('b', 10, at('n1')), blind('c', 20, { replaced: ['a', 'b'] })];
    expect(found(writes, ['c'], [read(17, 'a', 'b')])).toEqual(['stale']);
    expect(found(writes, ['c'], [read(12, 'a', 'b')])).toEqual([]);
  });
});

describe('a value that was replaced', () => {
  it('must not come back', () => {
    expect(found([write('a', 0), remove('d', 10, ['a'])], ['a'])).toEqual(['back']);
    expect(found([write('a', 0), write('b', 10, { replaced: ['a'] })], ['a', 'b'])).toEqual(['back']);
  });

  it('may be there when what replaced it is unknown', () => {
    expect(found([write('a', 0), remove('d', 10, ['a'], { outcome: 'unknown' })], ['a'])).toEqual([]);
  });
});

describe('a value', () => {
  it('that nobody wrote, or whose write was refused, is found wherever it is shown', () => {
    expect(found([write('a', 0)], ['a', 'x'])).toEqual(['invented']);
    const refused = [write('a', 0), write('b', 10, { outcome: 'refused' })];
    expect(found(refused, ['a', 'b'])).toEqual(['invented']);
    expect(found(refused, ['a'], [read(20, 'a', 'b')])).toEqual(['invented']);
  });

  it('whose write is unknown may show, or not', () => {
    expect(found([write('a', 0, { outcome: 'unknown' })], ['a'])).toEqual([]);
    expect(found([write('a', 0, { outcome: 'unknown' })], [])).toEqual([]);
  });
});

describe('a strict read', () => {
  it('that misses what was acknowledged before it is stale', () => {
    expect(found([write('a', 0)], ['a'], [read(10)])).toEqual(['stale']);
    expect(found([write('a', 0)], ['a'], [read(3)])).toEqual([]);
  });

  it('that shows what was replaced before it is stale', () => {
    const writes = [write('a', 0), write('b', 10, { replaced: ['a'] })];
    expect(found(writes, ['b'], [read(20, 'a')])).toEqual(['stale', 'stale']);
    expect(found(writes, ['b'], [read(12, 'a')])).toEqual([]);
  });

  it('is excused by a delete that had begun by its end, and by no later one', () => {
    const writes = [write('a', 0), remove('d', 30, ['a'])];
    expect(found(writes, [], [read(28)])).toEqual([]);
    expect(found(writes, [], [read(20)])).toEqual(['stale']);
  });

  it('is not asked for more when stand-ins may answer', () => {
    const sloppy = { ...history([write('a', 0)], [read(10)]), isStrict: false };
    expect(checkKey(sloppy, [showing('n1', 'a')], LATE_MS)).toEqual([]);
  });
});

describe('nodes that show different things', () => {
  it.each([
    ['values', { ids: ['b'] }],
    ['dots', { etag: 'other' }],
    ['contexts', { context: 'other' }],
  ])('disagree on %s', (_, difference) => {
    const writes = [write('a', 0, { outcome: 'unknown' }), write('b', 0, { outcome: 'unknown' })];
    const showings = [showing('n1', 'a'), showing('n2', 'a'), { ...showing('n3', 'a'), ...difference }];
    expect(checkKey(history(writes), showings, LATE_MS).map(({ kind }) => kind)).toEqual(['disagreement']);
  });

  it('agree when contexts differ from one look to the next, and not when they differ at one', () => {
    const writes = [write('a', 0, { outcome: 'unknown' })];
    const copy = (by: string, context: string): Showing => ({ ...showing(by, 'a'), look: 'own copies', context });
    const through = [showing('n1', 'a'), showing('n2', 'a')];
    expect(checkKey(history(writes), [copy('n1', 'before'), copy('n2', 'before'), ...through], LATE_MS)).toEqual([]);
    expect(checkKey(history(writes), [copy('n1', 'c'), copy('n2', 'before'), ...through], LATE_MS)).toHaveLength(1);
  });

  it('are not found by asking nobody: that is found too', () => {
    expect(checkKey(history([write('a', 0, { outcome: 'unknown' })]), [], LATE_MS)).toHaveLength(1);
  });
});
