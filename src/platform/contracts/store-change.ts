/** The changes of a store, as it logs them and as a tap gets them. */
import type { Dot } from '../../core/causality/dot.ts';
import type { DotSet } from '../../core/causality/dot-set.ts';
import type { ObjectKey, Partition } from '../../core/ids.ts';

export interface MetaChange {
  readonly key: string;
  /** Undefined deletes the record. */
  readonly value: Uint8Array | undefined;
}

/** Replaces `removed` bytes at the offset `from`. */
export interface Splice {
  readonly from: number;
  readonly removed: number;
  readonly inserted: Uint8Array;
}

export interface ObjectChange {
  readonly partition: Partition;
  readonly key: ObjectKey;
  readonly dots: readonly Dot[];
}

export interface ObjectRecord extends ObjectChange {
  readonly kind: 'object';
  /** Undefined: removed. */
  readonly object: Uint8Array | undefined;
}

/**
 * A change within an object (delta). An earlier change of the object must wait for the same checkpoint. If one write
 * needs several splices, they are in one group, since the object is not valid between them.
 */
interface SpliceRecord extends ObjectChange, Splice {
  readonly kind: 'splice';
}

export type StoreChange =
  | ObjectRecord
  | SpliceRecord
  | { readonly kind: 'meta'; readonly changes: readonly MetaChange[] }
  | { readonly kind: 'clock'; readonly partition: Partition; readonly dots: DotSet }
  | { readonly kind: 'new-clock'; readonly partition: Partition; readonly causalClock: DotSet };
