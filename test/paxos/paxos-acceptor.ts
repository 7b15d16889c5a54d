/** What `src/features/linearizable/acceptor/acceptors.ts` does. Undefined: the owner does not vote. */
import { mergeRemote } from '../../src/core/causality/container.ts';
import { addDots, dotSetOf, EMPTY_DOTS } from '../../src/core/causality/dot-set.ts';
import type { Sibling } from '../../src/core/causality/sibling-list.ts';
import { NO_TIMESTAMP } from '../../src/core/causality/timestamp.ts';
import type { ObjectKey } from '../../src/core/ids.ts';
import { reduce } from '../../src/core/kinds/reduction.ts';
import type { ReplyAfterFlush } from '../../src/features/linearizable/acceptor/acceptors.ts';
import {
  acceptNack,
  type PromiseReply,
  prepareNack,
  sameVersion,
} from '../../src/features/linearizable/paxos/acceptor.ts';
import { type Ballot, ballotOf } from '../../src/features/linearizable/paxos/ballot.ts';
import { type Owner, PARTITION } from './paxos-owner.ts';

export function promise(
  owner: Owner,
  key: ObjectKey,
  ballot: Ballot,
): ReplyAfterFlush<PromiseReply | Ballot> | undefined {
  const { promises, timestamps, store } = owner;
  if (ballot.timestamp > timestamps.last) return undefined;
  const answer = owner.acceptorOf(key);
  const sequence = store.unflushed(key);
  const obstacle = prepareNack(answer, ballot);
  if (obstacle !== undefined) return { reply: obstacle, sequence };
  return { reply: answer, sequence: Math.max(sequence, promises.add(PARTITION, key, ballot)) };
}

export function accept(
  owner: Owner,
  key: ObjectKey,
  version: Sibling,
): ReplyAfterFlush<'accepted' | Ballot> | undefined {
  const { promises, histories, timestamps, store } = owner;
  const ballot = ballotOf(version);
  if (ballot.timestamp > timestamps.last) return undefined;
  const obstacle = acceptNack(owner.acceptorOf(key), ballot);
  if (obstacle !== undefined) return { reply: obstacle, sequence: store.unflushed(key) };
  const { causalClock } = store.memory;
  const stored = store.container(key);
  const dots = [version.dot];
  const merged = mergeRemote(stored, causalClock, { siblings: [version], context: dotSetOf(dots) }, dots);
  const siblings = reduce((merged?.stored ?? stored).siblings, NO_TIMESTAMP);
  const sequence = owner.put(key, { siblings, context: EMPTY_DOTS }, addDots(causalClock, merged?.added ?? []));
  const [held] = siblings;
  promises.onAccepted(PARTITION, key, ballot);
  histories.onAccepted(key, held);
  return { reply: sameVersion(held, version) ? 'accepted' : ballotOf(held), sequence: timestamps.reserve(sequence) };
}
