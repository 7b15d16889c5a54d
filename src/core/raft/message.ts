import { DecodeError } from '../bytes.ts';
import type { LogIndex, Term } from '../ids.ts';
import { isWellFormed, membersOf } from './quorum.ts';
import { isContiguous } from './raft-log.ts';
import { type Configuration, type Entry, type RaftId, raftId, type Snapshot } from './types.ts';

/**
 * A message between servers, as plain data. `term` is the sender's, except that a pre-vote, and the reply that grants
 * it, carry the term of the election that would follow.
 */
export type RaftMessage = { readonly from: RaftId; readonly to: RaftId; readonly term: Term } & MessageBody;

export type MessageBody =
  /** RequestVote (Raft 5.2) and its rehearsal (dissertation 9.6), with the id of the candidate's last entry. */
  | {
      readonly kind: 'vote' | 'pre-vote';
      readonly lastIndex: LogIndex;
      readonly lastTerm: Term;
      /** The leader itself has asked for this election ({@link ./transfer.ts}). */
      readonly isTransfer?: boolean;
    }
  | { readonly kind: 'vote-reply' | 'pre-vote-reply'; readonly granted: boolean }
  /** AppendEntries (Raft 5.3): the entries that follow the previous one, and the leader's commit index. */
  | {
      readonly kind: 'append';
      readonly previousIndex: LogIndex;
      readonly previousTerm: Term;
      readonly entries: readonly Entry[];
      readonly commit: LogIndex;
    }
  /** The sender's log matches the leader's up to `index`, on disk. Also the reply to a snapshot. */
  | { readonly kind: 'append-accepted'; readonly index: LogIndex }
  /**
   * The sender's log does not match at `rejectedIndex`. It can match at `hintIndex` at the latest, and only if the
   * leader's term there is at most `hintTerm` (0: unknown). So the search takes one round trip for each term, not for
   * each entry (rule fast-log-repair).
   */
  | {
      readonly kind: 'append-rejected';
      readonly rejectedIndex: LogIndex;
      readonly hintIndex: LogIndex;
      readonly hintTerm: Term;
    }
  /** `commit` covers only what the receiver has acknowledged. `round` is the leader's latest read round. */
  | { readonly kind: 'heartbeat'; readonly commit: LogIndex; readonly round: number }
  | { readonly kind: 'heartbeat-reply'; readonly round: number }
  | { readonly kind: 'snapshot'; readonly snapshot: Snapshot }
  /** Tells the leader of an earlier term that there is a later one. */
  | { readonly kind: 'stale-term' }
  /** TimeoutNow (dissertation 3.10): the leader asks the receiver to campaign immediately, and so to take over. */
  | { readonly kind: 'timeout-now' }
  /** A proposal that a follower forwards to the leader. Never empty. */
  | { readonly kind: 'propose'; readonly data: Uint8Array }
  /** A read that a follower forwards to the leader. */
  | { readonly kind: 'read-index'; readonly token: string }
  | { readonly kind: 'read-index-reply'; readonly token: string; readonly index: LogIndex };

type MessageKind = MessageBody['kind'];
type OfKind<K, M> = M extends { readonly kind: infer J } ? (K extends J ? M : never) : never;
export type MessageOf<K extends MessageKind> = OfKind<K, RaftMessage>;

export const READ_TOKEN_LENGTH_MAX = 128;
const MEMBERS_MAX = 10_000;

type Parse<T> = (value: unknown) => T | undefined;

const natural: Parse<number> = (value) =>
  typeof value === 'number' && Number.isSafeInteger(value) && value >= 0 ? value : undefined;
const index = natural as Parse<LogIndex>;
const termNumber = natural as Parse<Term>;
const id: Parse<RaftId> = (value) => (natural(value) ? raftId(Number(value)) : undefined);
const flag: Parse<boolean> = (value) => (typeof value === 'boolean' ? value : undefined);
const token: Parse<string> = (value) =>
  typeof value === 'string' && value.length <= READ_TOKEN_LENGTH_MAX ? value : undefined;
/** Copies the bytes, because the network's buffer is reused. */
const data: Parse<Uint8Array> = (value) => (value instanceof Uint8Array ? Uint8Array.from(value) : undefined);

const listOf =
  <T>(item: Parse<T>): Parse<readonly T[]> =>
  (value) => {
    const items = Array.isArray(value) ? Array.from(value, item) : [undefined];
    return items.every((each): each is T => each !== undefined) ? items : undefined;
  };

/** Accepts only the fields that are named, and throws if one of them is malformed. */
const object =
  <T>(fields: { readonly [K in keyof T]: Parse<T[K]> }): Parse<T> =>
  (value) => {
    if (typeof value !== 'object' || value === null) return undefined;
    const result: Partial<T> = {};
    for (const name in fields) {
      const field = fields[name](Object.getOwnPropertyDescriptor(value, name)?.value);
      if (field === undefined) throw malformed(name);
      result[name] = field;
    }
    return result as T;
  };

const configuration = object<Configuration>({ voters: listOf(id), outgoing: listOf(id), learners: listOf(id) });
const envelope = object({ from: id, to: id, term: termNumber });
const vote = object({ lastIndex: index, lastTerm: termNumber, isTransfer: flag });
const voteReply = object({ granted: flag });

const bodies: { readonly [K in MessageKind]: Parse<Omit<OfKind<K, MessageBody>, 'kind'>> } = {
  vote,
  'pre-vote': vote,
  'vote-reply': voteReply,
  'pre-vote-reply': voteReply,
  append: object({
    previousIndex: index,
    previousTerm: termNumber,
    entries: listOf(object<Entry>({ index, term: termNumber, data })),
    commit: index,
  }),
  'append-accepted': object({ index }),
  'append-rejected': object({ rejectedIndex: index, hintIndex: index, hintTerm: termNumber }),
  heartbeat: object({ commit: index, round: natural }),
  'heartbeat-reply': object({ round: natural }),
  snapshot: object({ snapshot: object<Snapshot>({ index, term: termNumber, configuration, data }) }),
  'stale-term': object({}),
  'timeout-now': object({}),
  propose: object({ data }),
  'read-index': object({ token }),
  'read-index-reply': object({ token, index }),
};

/** Validates a value from the network, so that no malformed message breaks an invariant. Errors: DecodeError. */
export function parseRaftMessage(value: unknown): RaftMessage {
  const { kind } = object({ kind: (name) => (isKind(name) ? name : undefined) })(value) ?? {};
  if (kind === undefined) throw malformed('message');
  const message = { kind, ...envelope(value), ...bodies[kind](value) } as RaftMessage;
  if (!isConsistent(message)) throw malformed(kind);
  return message;
}

const isKind = (name: unknown): name is MessageKind => typeof name === 'string' && Object.hasOwn(bodies, name);

function isConsistent(message: RaftMessage): boolean {
  if (message.kind === 'propose') return message.data.length > 0;
  if (message.kind === 'append') {
    const { previousIndex, previousTerm, entries } = message;
    const isAfter = isContiguous({ index: previousIndex, term: previousTerm }, entries);
    return isAfter && (entries.at(-1)?.term ?? previousTerm) <= message.term;
  }
  if (message.kind === 'snapshot') {
    const { snapshot } = message;
    const members = membersOf(snapshot.configuration).length;
    const isOfGroup = isWellFormed(snapshot.configuration) && snapshot.configuration.voters.length > 0;
    return isOfGroup && members <= MEMBERS_MAX && snapshot.index > 0 && snapshot.term <= message.term;
  }
  return true;
}

const malformed = (field: string): DecodeError => new DecodeError(`raft message: bad ${field}`);
