import type { Sibling } from '../../src/core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt } from '../../src/core/causality/timestamp.ts';
import type { Update } from '../../src/core/key-change.ts';
import type { Ballot } from '../../src/features/linearizable/paxos/ballot.ts';
import { Electorate } from '../../src/features/linearizable/paxos/electorate.ts';
import { KeyHistory } from '../../src/features/linearizable/paxos/key-history.ts';
import type { LinearizableWrite, PlainWrite } from '../../src/features/linearizable/paxos/linearizable-write.ts';
import { versionAfterWrite } from '../../src/features/linearizable/paxos/linearizable-write.ts';
import { Origins } from '../../src/features/linearizable/paxos/origins.ts';
import type { LocalKnowledge, ProposedRequest } from '../../src/features/linearizable/paxos/proposer.ts';
import { actor } from './causality.ts';

/** Values for tests, written short. */
export const ballot = (timestamp: number, member = 1): Ballot => ({
  timestamp: timestamp as Timestamp,
  actor: actor(member),
});

export function put(text: string, more: Partial<PlainWrite> = {}): PlainWrite {
  const change = { kind: 'put', value: Uint8Array.from(Buffer.from(text)), contentType: '', meta: [] } as const;
  return { change, condition: undefined, ttlMs: undefined, idempotencyKey: text, tag: 1, ...more };
}

export const remove = (name: string): PlainWrite => put(name, { change: { kind: 'delete' } });

/** The request of a client that has sent its write just now, and only once. */
export const request = (write: LinearizableWrite | undefined): ProposedRequest => ({
  write,
  sent: timestampAt(3_600_000),
  origin: write && NO_TIMESTAMP,
  isHedge: false,
});

/** A node that has purged nothing, and knows of a key only what its version says. */
export const knowing = (more: Partial<LocalKnowledge> = {}): LocalKnowledge => ({
  recordsRemovals: () => false,
  historyOf: (current) => new KeyHistory().advanceTo(current),
  lookUpArchived: () => 'absent',
  floor: () => NO_TIMESTAMP,
  latest: () => NO_TIMESTAMP,
  ...more,
});

/** The version that the write leaves if it is agreed on under this ballot. Its dot has the same number. */
export function versionBy(write: PlainWrite, by: Ballot, current?: Sibling, nowMs = 0): Sibling {
  const dot = { actor: by.actor, counter: by.timestamp };
  return {
    dot,
    version: versionAfterWrite(write, current, by, dot, nowMs, undefined, Origins.of(current, NO_TIMESTAMP).encode()),
  };
}

/** Owners with names of one letter. */
export const electorate = (...sides: readonly string[]): Electorate<string> =>
  new Electorate(
    sides.map((side) => [...side]),
    { total: 'quorum', owners: 0 },
    () => 'zone',
    'zone',
  );

/** An update whose reply is the value before. Where there are pages, it reads one and makes one. */
export function swapFor(name: string): Update {
  const { change } = put(name);
  const input = Buffer.from(name);
  return {
    kind: 'update',
    input,
    apply(before, _nowMs, _ttlMs, paging) {
      const pages = paging && [{ name, bytes: paging.pages.read(name) }];
      return { change, pages, lifeMs: undefined, reply: before?.value ?? new Uint8Array(0), shortReply: 1 };
    },
  };
}
