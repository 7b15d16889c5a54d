/** Legacy: until all nodes are upgraded, writes have no fence. It can go once no node of release 0.5.0 can be a peer. */
import type { Timestamp } from '../causality/timestamp.ts';

/**
 * Whether a write without a fence may have been applied already. Then it needs a complete history, like a client's
 * retry. A first attempt relies on its deadline (H33): no other node takes it over before that.
 */
export const isUnfencedRetry = (
  { fence, isHedge }: { readonly fence: Timestamp | undefined; readonly isHedge: boolean },
  hasProposed: boolean,
): boolean => fence === undefined && (isHedge || hasProposed);
