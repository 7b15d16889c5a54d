import { describe, expect, it } from 'vitest';
import { ballot, electorate, knowing, put, remove, request, versionBy } from '../../../../test/support/paxos.ts';
import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import { isAbsent } from '../../../core/reduction/linearizable.ts';
import { asIfApplied, lockOf } from '../../../core/versions/lock.ts';
import { decodeVersion } from '../../../core/versions/version.ts';
import { NO_BALLOT } from './ballot.ts';
import { type LinearizableWrite, lastWrittenOf, writeDotOf } from './linearizable-write.ts';
import { type LockStep, mustGiveWay, readStep, writeStep } from './lock-steps.ts';
import { Proposer } from './proposer.ts';

const at = (timestamp: number) => timestamp as Timestamp;
const OLD = versionBy(put('old'), ballot(5));
const LOCK = {
  kind: 'lock',
  record: 'r',
  lifeMs: 2000,
  patienceMs: 50,
  since: at(7),
  isWrite: true,
  holdsOthers: true,
} as const;
const ABORT = { kind: 'claim', record: 'r', lifeMs: 2000, stamp: at(7), commit: undefined } as const;
const COMMIT = { ...ABORT, commit: { name: 'new', members: [{ bucket: 'b', key: 'k', id: at(10) }] } };
const unlock = (id: number, isApplied: boolean) => ({ kind: 'unlock', record: 'r', id: at(id), isApplied }) as const;

const lock = (more: Partial<LockStep> = {}) => ({ ...put('new'), step: { ...LOCK, ...more } as LockStep });
const bare = (step: LockStep): LinearizableWrite => ({ ...remove(step.kind), step });
const textOf = ({ version }: Sibling): string => Buffer.from(decodeVersion(version).value).toString();

/** The version that a round with this ballot leaves, and its verdict on the write. */
function round(timestamp: number, accepted: Sibling | undefined, write: LinearizableWrite, floor = NO_TIMESTAMP) {
  const requests = [{ ...request(write), origin: at(timestamp) }];
  const proposer = new Proposer('a', requests, knowing({ floor: () => floor }));
  proposer.prepare(ballot(timestamp), electorate('a'));
  let step = proposer.onPromise('a', { accepted, promised: NO_BALLOT }, 0);
  const version = step.kind === 'propose' ? proposer.propose({ actor: ballot(1).actor, counter: timestamp }) : accepted;
  if (step.kind === 'propose') step = proposer.onAccepted('a');
  if (step.kind !== 'done' || version === undefined) throw new Error('the round has stored nothing');
  return { version, verdict: step.results[0]?.verdict };
}

describe('a lock', () => {
  const locked = round(10, OLD, lock()).version;

  it('keeps the value and its ETag, and has the new value beside them', () => {
    expect([textOf(locked), writeDotOf(locked)]).toEqual(['old', writeDotOf(OLD)]);
    expect(lockOf(locked)).toMatchObject({ record: 'r', id: 10, dueMs: 2000, patienceMs: 50, write: { name: 'new' } });
    expect(textOf(asIfApplied(locked))).toBe('new');
  });

  it('blocks writes and other locks, but not a copy of itself', () => {
    const writes = [put('other'), lock({ record: 'other' }), lock()];
    expect(writes.map((write) => round(20, locked, write).verdict)).toEqual(['locked', 'locked', 'done']);
  });

  it('makes a younger transaction give way if that holds other keys, and one of two of the same age', () => {
    const steps = [
      { since: at(8) },
      { record: 's' },
      { since: at(8), holdsOthers: false },
      { since: at(6) },
      { record: 'q' },
    ];
    const givesWay = steps.map((more) => mustGiveWay({ ...LOCK, ...more }, lockOf(locked)));
    expect(givesWay).toEqual([true, true, false, false, false]);
  });

  it('leaves the old value and its ETag if it is dropped', () => {
    const { version } = round(20, locked, bare(unlock(10, false)));
    expect([lockOf(version), textOf(version), writeDotOf(version)]).toEqual([undefined, 'old', writeDotOf(OLD)]);
  });

  it('leaves a receipt if it is applied, so that its transaction does not lock the key again', () => {
    const { version } = round(20, locked, bare(unlock(10, true)));
    expect([lockOf(version), textOf(version)]).toEqual([undefined, 'new']);
    expect(round(30, version, lock({ record: 'retry' })).verdict).toBe('repeated');
  });

  it('is not dropped by the unlock of an earlier lock with the same record', () => {
    const release = bare(unlock(lockOf(locked)?.id ?? 0, false));
    const again = round(30, round(20, locked, release).version, lock()).version;
    expect(round(40, again, release).verdict).toBe('done');
  });
});

describe('a record', () => {
  it.each([
    ['commit', COMMIT, ABORT],
    ['abort', ABORT, COMMIT],
  ])('keeps its first claim: %s', (_, first, second) => {
    const { version, verdict } = round(20, round(10, undefined, bare(first)).version, bare(second));
    expect([verdict, lockOf(version)?.commit]).toEqual(['done', first.commit]);
  });

  it('stores a second abort for a later lock, so that its purge leaves a floor above that lock too', () => {
    const later = bare({ ...ABORT, stamp: at(50) });
    const { version } = round(20, round(10, undefined, bare(ABORT)).version, later);
    expect(lastWrittenOf(version)).toBeGreaterThan(50);
    expect(round(60, version, later).verdict).toBe('done');
    expect(round(20, round(10, undefined, bare(COMMIT)).version, later).verdict).toBe('done');
  });

  it('takes no commit once an abort may have been purged, nor a copy of it at an owner with a lower floor', () => {
    const { version } = round(10, undefined, bare(COMMIT), at(8));
    expect([isAbsent(version), lockOf(version)]).toEqual([true, undefined]);
    expect(lockOf(round(20, version, bare(COMMIT)).version)).toBeUndefined();
  });
});

it.each([undefined, LOCK, ABORT, COMMIT, unlock(10, true), { ...unlock(0, false), id: undefined }])(
  'a step is read as it was written: %j',
  (step) => {
    const out = new ByteWriter();
    writeStep(out, step);
    expect(readStep(new ByteReader(out.view()))).toEqual(step);
  },
);
