/** The longest timeout that a request may have. Receipts, tombstones and promises must outlive a request in flight. */
export const TIMEOUT_MS_MAX = 60_000;
