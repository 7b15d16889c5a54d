import type { DotSet } from '../../src/core/causality/dot-set.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAfter } from '../../src/core/causality/timestamp.ts';
import { nodeId } from '../../src/core/ids.ts';
import { DELETE, type KeyChange } from '../../src/core/key-change.ts';
import { LWW_FOREVER } from '../../src/core/versions/kind.ts';
import type { MembershipView } from '../../src/replication/membership/membership-view.ts';
import type { KeyAddress } from '../../src/replication/replica/messages/key-address.ts';
import { Replicas, type ReplicasDeps } from '../../src/replication/replica/replicas.ts';
import type { ForwardedWrite } from '../../src/replication/replica/writes/client-write.ts';
import { NewVersions } from '../../src/replication/replica/writes/new-versions.ts';
import { openTestStore } from './storage.ts';

/** For tests: what a replica needs to know of versions. By default, siblings are kept, and nothing expires. */
export function plainVersions(
  until: Timestamp = NO_TIMESTAMP,
  nowMs = () => 0,
): Pick<ReplicasDeps, 'versions' | 'lwwUntil' | 'lwwProof' | 'nowMs' | 'keepsWinners' | 'safeActor' | 'writingActor'> {
  const lwwUntil = () => until;
  let last = NO_TIMESTAMP;
  const hlc = {
    next: () => {
      last = timestampAfter(last, nowMs());
      return last;
    },
    observe: (timestamp: Timestamp) => {
      if (timestamp > last) last = timestamp;
    },
    reserve: (sequence: number) => sequence,
  };
  return {
    versions: new NewVersions({
      ...{ hlc, nowMs, lwwUntil, receiptMs: 600_000, objectBytes: 1 << 24 },
      ...{ checksum32: () => 0, hash64: () => 0n, hasFormat: () => true },
    }),
    lwwUntil,
    lwwProof: { until: lwwUntil, request: () => {} },
    nowMs,
    keepsWinners: () => until !== LWW_FOREVER,
    safeActor: () => undefined,
    writingActor: () => undefined,
  };
}

/** For tests: a client's write of this text, or its delete. */
export function clientWrite(address: KeyAddress, text: string | undefined, context?: DotSet): ForwardedWrite {
  const change: KeyChange =
    text === undefined ? DELETE : { kind: 'put', value: Buffer.from(text), contentType: '', meta: [] };
  return { ...address, w: 1, pw: 0, sloppy: true, returnValue: false, context, change };
}

/** For tests: the replica of n1 with an empty store. */
export async function openReplica(currentView: () => MembershipView): Promise<Replicas> {
  const { store, clock } = await openTestStore();
  return new Replicas({
    ...{ self: nodeId('n1'), store, clock, currentView, ...plainVersions(), hashOf: () => 0 },
    ...{
      limits: { siblings: 10, objectBytes: 10_000, valueBytes: 10_000 },
      ownActor: () => undefined,
      onOwnWriteLost: () => {},
    },
  });
}
