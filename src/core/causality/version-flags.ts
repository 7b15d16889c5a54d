/** The first two bytes of an encoded version: its format and its flags. `src/core/versions/version.ts` has the rest. */

export const FORMAT = 2;
/** The same, with a touch after the expiry time ({@link ./touch.ts}). Since folder format 5. */
export const FORMAT_WITH_TOUCH = 3;
/** A tombstone with a page of marks at the end of its head. Since folder format 10. */
export const FORMAT_WITH_MARKS = 4;
/** A linearizable version with a transaction's lock at the end of its head. Since folder format 11. */
export const FORMAT_WITH_LOCK = 5;
/** Legacy: release 0.1.0, with timestamps in ms and no flags. It can go once its data need not be opened. */
export const FORMAT_1 = 1;

export const EXPIRES = 1;
export const IS_TOMBSTONE = 2;
export const HAS_RECEIPTS = 4;
export const IS_CRDT_ENTRY = 8;
export const IS_LINEARIZABLE = 16;
/** Legacy: unset before 0.4.0, and in linearizable versions before 0.5.0. See ../versions/legacy-receipts.ts. */
export const HAS_TIMESTAMPS = 32;
/** The put or delete has read a majority. Without `HAS_RANK`, that was one of all owners. */
export const HAS_READ_MAJORITY = 64;
/** The rank comes last in the head, with the zone of that majority, or else with the winner that was replaced. */
export const HAS_RANK = 128;
/** Only in linearizable versions: their `Origins` come last in the head. */
export const HAS_ORIGINS = 128;
/** Only in linearizable versions: a chunk of earlier receipts precedes their receipts. Since folder format 6. */
export const HAS_RECEIPT_CHUNK = 64;

export const hasAnyFlag = (version: Uint8Array, flags: number): boolean =>
  hasFlags(version[0] ?? 0) && ((version[1] ?? 0) & flags) !== 0;

export const hasFlags = (format: number): boolean => format >= FORMAT && format <= FORMAT_WITH_LOCK;

/** No context covers such a sibling: see `src/core/idempotency/mark-pages.ts`. */
export const isMarkPage = ({ version }: { readonly version: Uint8Array }): boolean => version[0] === FORMAT_WITH_MARKS;
