/** A kind of work, as operators see it. Each bucket has a queue for each kind, which is called a *flow*. */
export type FlowKind = 'keys' | 'large-values' | 'listings' | 'batches' | 'snapshots';
