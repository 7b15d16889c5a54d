import type { CounterBounds, Operation } from './crdt/operation.ts';
import type { ObjectKey } from './ids.ts';
import type { Page, PageSource } from './pages/page.ts';
import type { Patch } from './patches/patch.ts';
import type { Version } from './versions/version.ts';

export type KeyChange = Put | Delete | Operate | ChangeExpiry;

export interface Put extends Pick<Version, 'value' | 'contentType' | 'meta'> {
  readonly kind: 'put';
}

export interface Delete {
  readonly kind: 'delete';
}

export interface Operate {
  readonly kind: 'operate';
  readonly operation: Operation;
  /** Only for a counter in a linearizable bucket. */
  readonly bounds?: CounterBounds | undefined;
  /** Likewise. An existing value keeps its expiry, and that of the request applies only to a new one. */
  readonly keepsTtl?: boolean | undefined;
}

/** A touch: gives the key's values the expiry of the request, and changes nothing else. */
export interface ChangeExpiry {
  readonly kind: 'touch';
}

/** A read-modify-write in a linearizable bucket. The key's coordinator computes the new value from the one before. */
export interface Update {
  readonly kind: 'update';
  /** The update as it is sent to the coordinator, see {@link DecodeUpdate}. */
  readonly input: Uint8Array;
  /** Set if its receipt holds this digest instead of a short reply, so that a reused `Idempotency-Key` is detected. */
  readonly digest?: number;
  /** It puts back what an earlier update took. That must not be lost, so the bucket's quota does not apply. */
  readonly isRestoring?: boolean;
  /** Set if it parses and writes the whole value, so that a round takes only a few such updates of a large one. */
  readonly patch?: Pick<Patch, 'growth'>;
  /**
   * Pure. `before`: undefined if the key has no value. `ttlMs`: the bucket's default for a new value.
   * Errors: MissingPages.
   */
  apply(before: CurrentValue | undefined, nowMs: number, ttlMs?: number, paging?: Paging): Updated;
}

/** Lets an update read and make paged values. */
export interface Paging {
  readonly pages: PageSource;
  readonly newId: () => string;
  /** The size limit of a paged value. Undefined if values must stay in one piece. */
  readonly bytesMax: number | undefined;
}

export type DecodeUpdate = (input: Uint8Array, key: ObjectKey) => Update;

export interface CurrentValue extends Pick<Version, 'value' | 'contentType' | 'meta'> {
  /** In ms since 1970. */
  readonly expiresMs?: number | undefined;
}

/**
 * What a client has asked to remove: the whole key, or a part such as a member. If that is missing, nothing changes. But
 * `undo` must not bring it back (rule removals-are-recorded). The add of a member that is present counts as a `part`
 * too, since `undo` must not remove that.
 */
export type Removal = 'key' | 'part';

export interface Updated {
  /** Undefined if the key stays as it is. */
  readonly change: Put | Delete | undefined;
  /** Matters only without a change. */
  readonly removal?: Removal | undefined;
  /** The new pages of a paged value. */
  readonly pages?: readonly Page[] | undefined;
  /** The TTL or expiry time, as in a write request; undefined: the bucket's default. */
  readonly lifeMs: number | undefined;
  /** If it is empty, the request gets the new version instead, as after a put. */
  readonly reply: Uint8Array;
  /** 32 bits of the reply, stored in the receipt's `tag`. */
  readonly shortReply: number;
  /** The short reply is not all of the reply, so the owners are to keep that for the request's hedges. */
  readonly isReplyKept?: boolean | undefined;
  /** The new value of a counter, if its receipt is to store it. */
  readonly sum?: number | undefined;
}

export const DELETE: Delete = { kind: 'delete' };
export const TOUCH: ChangeExpiry = { kind: 'touch' };
