/** Each bucket has a queue, or *flow*, for each kind of work. */
export type FlowKind = 'keys' | 'large-values' | 'listings' | 'batches' | 'snapshots';
