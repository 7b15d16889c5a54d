/** What clients know of a key, and what the manual says that `undo` does with it. Nothing here comes from the product. */
import { isDeepStrictEqual } from 'node:util';

export const BUCKETS = { plain: 'siblings', last: 'lww', redis: 'linearizable' } as const;
export type Bucket = keyof typeof BUCKETS;

/** `document`: JSON, written over HTTP. `number`: the counter of a linearizable bucket. */
export const CRDTS = ['counter', 'set', 'map'] as const;
export const REDIS_TYPES = ['string', 'number', 'hash', 'redis set', 'list', 'zset'] as const;
export type Type = 'document' | (typeof CRDTS)[number] | (typeof REDIS_TYPES)[number];

/** A time far in the future, or a `ttl` in seconds, which has passed before the key is used again. */
export type Expiry = { readonly atMs: number } | { readonly ttlS: number } | undefined;

export interface Value {
  readonly type: Type;
  /** As JSON. The members of sets are sorted. */
  readonly content: unknown;
  readonly expiry: Expiry;
}

/** The siblings. An emptied set or map is among them, since it keeps its expiry. */
export type KeyState = readonly Value[];

export const isEmpty = ({ content }: Value): boolean =>
  typeof content === 'object' && Object.keys(content ?? {}).length === 0;

export const ttlOf = ({ expiry }: Value): number | undefined => (expiry && 'ttlS' in expiry ? expiry.ttlS : undefined);

/** The state once every `ttl` has passed. */
export const lasting = (state: KeyState): KeyState => state.filter((value) => ttlOf(value) === undefined);

/** What a client reads once every `ttl` has passed, in an order of its own. */
export const shown = (state: KeyState): KeyState =>
  lasting(state)
    .filter((value) => !isEmpty(value))
    .sort((a, b) => JSON.stringify(a.content).localeCompare(JSON.stringify(b.content)));

const areSame = (a: KeyState, b: KeyState): boolean => isDeepStrictEqual(shown(a), shown(b));

export interface History {
  /** The key at `--since`, at `--until`, and when `undo` begins. */
  readonly old: KeyState;
  readonly bad: KeyState;
  readonly present: KeyState;
  /** Whether a write or removal was acknowledged after `--until`. */
  readonly isWrittenSince: boolean;
}

/** `nothing`: there is no change to undo. */
export type Outcome = 'put' | 'delete' | 'leave: changed' | 'leave: expired' | 'nothing';

export function outcomeOf({ old, bad, present, isWrittenSince }: History): Outcome {
  if (areSame(old, bad) || areSame(old, present)) return 'nothing';
  const isOldGone = shown(old).length === 0;
  if (isOldGone && !old.every(isEmpty)) return 'leave: expired';
  if (isWrittenSince) return 'leave: changed';
  return isOldGone ? 'delete' : 'put';
}

export const stateAfterUndo = (history: History): KeyState =>
  shown(['put', 'delete'].includes(outcomeOf(history)) ? history.old : history.present);
