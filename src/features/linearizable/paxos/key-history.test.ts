import { describe, expect, it } from 'vitest';
import { ballot, put, versionBy } from '../../../../test/support/paxos.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, timestampAt } from '../../../core/causality/timestamp.ts';
import { withTimestamp } from '../../../core/versions/legacy-receipts.ts';
import { decodeVersion, encodeVersion } from '../../../core/versions/version.ts';
import { KeyHistory } from './key-history.ts';

const SECOND_MS = 1000;

/** `count` writes, one a second, and the version after each. */
function writes(count: number, name = 'w', before?: Sibling, firstMs = SECOND_MS): readonly Sibling[] {
  const versions: Sibling[] = [];
  for (let i = 0; i < count; i++) {
    const by = ballot(timestampAt(firstMs + i * SECOND_MS));
    versions.push(versionBy(put(`${name}${i}`), by, versions.at(-1) ?? before));
  }
  return versions;
}

function historyOf(versions: readonly Sibling[]): KeyHistory {
  const history = new KeyHistory();
  for (const version of versions) history.advanceTo(version);
  return history;
}

const at = (second: number) => timestampAt(second * SECOND_MS);
/** Whether the history has all writes since each of these seconds. */
const reaches = (history: KeyHistory, ...seconds: readonly number[]) =>
  seconds.map((second) => history.isCompleteSinceTime(at(second), 1_100_000));

/** Except for the latest, which is that of the version. */
function withoutTimestamps(version: Sibling | undefined): Sibling {
  if (version === undefined) throw new Error('no version');
  const decoded = decodeVersion(version.version);
  const receipts = decoded.receipts.map((one, i) => (i === 0 ? one : withTimestamp(one, NO_TIMESTAMP)));
  return { ...version, version: encodeVersion({ ...decoded, receipts }) };
}

describe('the history of a key', () => {
  it('has more writes than the version if this node has seen them', () => {
    const versions = writes(30);
    const last = versions.slice(-1);
    expect(historyOf(versions).receiptOf('w0')).toMatchObject({ timestamp: at(1) });
    expect(historyOf(last).receiptOf('w0')).toBeUndefined();
    expect(historyOf(last).receiptOf('w21')).toMatchObject({ timestamp: at(22) });
  });

  it('goes on if this node has missed no more writes than a version has receipts', () => {
    const versions = writes(30);
    expect(historyOf([...versions.slice(0, 10), ...versions.slice(17)]).receiptOf('w0')).toBeDefined();
    expect(historyOf([...versions.slice(0, 10), ...versions.slice(18)]).receiptOf('w0')).toBeUndefined();
  });

  it('has nothing of a version that has lost', () => {
    const versions = writes(3);
    const lost = versionBy(put('lost'), ballot(at(4)), versions[2]);
    const other = versionBy(put('other'), ballot(at(4), 2), versions[2]);
    const history = historyOf([...versions, lost, other]);
    expect(history.receiptOf('lost')).toBeUndefined();
    expect(history.receiptOf('other')).toBeDefined();
    expect(history.advanceTo(versions[1]).receiptOf('w2')).toBeUndefined();
    expect(history.receiptOf('w1')).toBeDefined();
  });

  it('says how far back it has all writes, with a margin for the clocks', () => {
    const versions = writes(30);
    // The earliest write that the last version remembers is from second 22.
    const short = historyOf(versions.slice(-1));
    expect(reaches(short, 24, 25)).toEqual([false, true]);
    for (const whole of [versions, writes(8), []]) expect(reaches(historyOf(whole), 0)).toEqual([true]);
    // The clocks were set back to second 10.
    expect(short.isCompleteSinceTime(at(10), 10 * SECOND_MS)).toBe(true);
  });

  it('says whether it has all writes since a version', () => {
    const versions = writes(30);
    const short = historyOf(versions.slice(-1));
    expect([short.isCompleteSince(versions[20]), short.isCompleteSince(versions[21])]).toEqual([false, true]);
    expect([short.isCompleteSince(undefined), historyOf(versions).isCompleteSince(undefined)]).toEqual([false, true]);
  });

  it('forgets what is older than ten minutes, and knows that', () => {
    const versions = writes(5);
    const history = historyOf([...versions, ...writes(9, 'x', versions[4], 1_000_000)]);
    expect(history.receiptOf('w4')).toBeUndefined();
    expect(reaches(history, 5, 8)).toEqual([false, true]);
  });

  it('has as many writes as the version remembers, however old they are', () => {
    const versions = writes(5);
    const history = historyOf([...versions, ...writes(4, 'x', versions[4], 1_000_000)]);
    expect([history.receiptOf('w0'), reaches(history, 0)]).toEqual([expect.anything(), [true]]);
  });

  it('knows the writes of nodes of release 0.3.0, which have no stamps', () => {
    const old = withoutTimestamps(writes(9).at(-1));
    const history = historyOf([old]);
    expect(history.receiptOf('w0')).toMatchObject({ timestamp: 0 });
    // It may lack writes from before second 9, the only one that it knows.
    expect(reaches(history.advanceTo(writes(1, 'x', old, 1_000_000)[0]), 11, 12)).toEqual([false, true]);
    expect(history.receiptOf('w1')).toBeDefined();
  });
});
