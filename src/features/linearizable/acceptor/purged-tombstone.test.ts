import { expect, it } from 'vitest';
import { KEYS, Owner, PARTITION } from '../../../../test/support/paxos/paxos-owner.ts';
import { versionBy } from '../../../../test/support/paxos.ts';
import { EMPTY_CONTAINER } from '../../../core/causality/container.ts';
import { NO_TIMESTAMP, timestampAt } from '../../../core/causality/timestamp.ts';
import { epoch } from '../../../core/ids.ts';
import { DELETE } from '../../../core/key-change.ts';
import { isNack } from '../paxos/ballot.ts';

const [key] = KEYS;
const address = { epoch: epoch(0), partition: PARTITION, key };
const write = { condition: undefined, ttlMs: undefined, idempotencyKey: 'a', tag: 1 };
const put = { kind: 'put', value: Uint8Array.of(1), contentType: '', meta: [] } as const;

it.each(['kept', 'purged'])(
  'floor-before-forgetting: no round builds on a value whose tombstone came after its promise, and was %s',
  (fate) => {
    const owner = new Owner(0, 1, () => 1000);
    const ballotAt = (ms: number) => ({ timestamp: timestampAt(ms), actor: owner.actor });
    const value = versionBy({ ...write, change: put }, ballotAt(1));
    const tombstone = versionBy({ ...write, change: DELETE, idempotencyKey: 'b' }, ballotAt(2), value);
    const ballot = { timestamp: owner.timestamps.next(NO_TIMESTAMP), actor: owner.actor };
    const mayPropose = () => !isNack(owner.acceptors.beginOwnVote(address, ballot, value));
    owner.acceptors.prepare(address, ballot);
    expect(mayPropose()).toBe(true);

    owner.put(key, { ...EMPTY_CONTAINER, siblings: [tombstone] });
    if (fate === 'purged') owner.put(key, EMPTY_CONTAINER);
    expect(mayPropose()).toBe(false);
  },
);
