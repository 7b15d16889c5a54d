import { describe, expect, it } from 'vitest';
import { ballot, electorate, knowing, put, remove, request, versionBy } from '../../../../test/support/paxos.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt } from '../../../core/causality/timestamp.ts';
import { GENERATED_PREFIX } from '../../../core/versions/receipt.ts';
import { decodeVersion, encodeVersion } from '../../../core/versions/version.ts';
import { floorAfterDrop } from './acceptor.ts';
import { ballotOf, NO_BALLOT } from './ballot.ts';
import { lastWrittenOf, type PlainWrite } from './linearizable-write.ts';
import { CANCELLED_MAX, Origins } from './origins.ts';
import { type LocalKnowledge, type ProposedRequest, Proposer } from './proposer.ts';

const at = (timestamp: number) => timestamp as Timestamp;
const ABSENT = { condition: { kind: 'absent' } } as const;
const attempt = (name: string, origin: number, more: Partial<PlainWrite> = {}): ProposedRequest => ({
  ...request(put(GENERATED_PREFIX + name, more)),
  origin: at(origin),
});
const hedge = (name: string, origin: number) => ({ ...attempt(name, origin, ABSENT), isHedge: true });

/** The version that a round proposes after `current`. */
function proposedAfter(
  current: Sibling | undefined,
  requests: readonly ProposedRequest[],
  local = knowing(),
  nowMs = 0,
): Sibling {
  const proposer = new Proposer('a', requests, local);
  const next = ballot(ballotOf(current).timestamp + 1000);
  proposer.prepare(next, electorate('abc'));
  for (const owner of 'ab') proposer.onPromise(owner, { accepted: current, promised: NO_BALLOT }, nowMs);
  return proposer.propose({ actor: next.actor, counter: next.timestamp });
}

const verdictOn = (current: Sibling | undefined, one: ProposedRequest, local: Partial<LocalKnowledge> = {}) =>
  new Proposer('a', [one], knowing(local)).evaluate(current, 0)[0]?.verdict;

describe('a write with an origin', () => {
  it('leaves its receipt, or a horizon past its origin', () => {
    const write = attempt('x', 500_000);
    let current = proposedAfter(undefined, [write]);
    const verdicts = new Set<string | undefined>();
    for (let i = 0; i < 12; i++) {
      verdicts.add(verdictOn(current, write));
      current = proposedAfter(current, [attempt(`${i}`, lastWrittenOf(current))]);
    }
    expect([...verdicts]).toEqual(['repeated', 'out-of-range']);
  });

  it('is rejected behind the floor of a key without a version, also once the key has one', () => {
    const purged = { floor: () => at(500) };
    expect([499, 500].map((origin) => verdictOn(undefined, attempt('x', origin), purged))).toEqual([
      'out-of-range',
      'change',
    ]);
    const current = proposedAfter(undefined, [attempt('y', 600)], knowing(purged));
    expect([499, 500].map((origin) => verdictOn(current, attempt('x', origin)))).toEqual(['out-of-range', 'change']);
  });

  it('is rejected if it is older than all receipts of a version from before the upgrade', () => {
    const { dot, version } = versionBy(put('old'), ballot(700));
    const current = { dot, version: encodeVersion({ ...decodeVersion(version), origins: undefined }) };
    expect([698, 699].map((origin) => verdictOn(current, attempt('x', origin)))).toEqual(['out-of-range', 'change']);
  });

  it('is rejected if it is far ahead of all that the proposer knows', () => {
    const ahead = attempt('x', timestampAt(60_000));
    expect(verdictOn(undefined, ahead)).toBe('out-of-range');
    expect(verdictOn(undefined, ahead, { latest: () => timestampAt(60_000) })).toBe('change');
  });
});

describe('a hedge that changes nothing', () => {
  const value = proposedAfter(undefined, [attempt('value', 0)]);
  const deletion = request(remove('delete'));

  it('leaves the value and its receipts as they are, and stops the other attempts for good', () => {
    const cancelled = proposedAfter(value, [hedge('x', 5000)]);
    const { timestamp, rank, origins } = decodeVersion(cancelled.version);
    expect(decodeVersion(cancelled.version)).toEqual({ ...decodeVersion(value.version), timestamp, rank, origins });
    const deleted = proposedAfter(cancelled, [deletion]);
    expect([5000, 4999].map((origin) => verdictOn(deleted, attempt('x', origin, ABSENT)))).toEqual([
      'cancelled',
      'change',
    ]);
    expect(floorAfterDrop(deleted)).toBeGreaterThan(5000);
  });

  it('stops an attempt in the same round, and is stored after the only write of a round', () => {
    expect(
      decodeVersion(proposedAfter(value, [hedge('x', 5000), deletion, attempt('x', 5000)]).version).isTombstone,
    ).toBe(true);
    expect(verdictOn(proposedAfter(value, [attempt('y', 10), hedge('x', 5000)]), attempt('x', 5000))).toBe('cancelled');
  });

  it('is replaced by the horizon once it is old, or many have followed', () => {
    const old = proposedAfter(proposedAfter(value, [hedge('x', 5000)]), [attempt('y', 6000)], knowing(), 61_000);
    const hedges = Array.from({ length: CANCELLED_MAX + 1 }, (_, i) => hedge(`${i}`, 5000 + i));
    for (const current of [old, proposedAfter(value, hedges)]) {
      expect(Origins.of(current, NO_TIMESTAMP).isCancelled(at(5000))).toBe(false);
      expect(verdictOn(current, attempt('x', 5000))).toBe('out-of-range');
    }
  });
});
