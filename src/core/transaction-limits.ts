/** The most keys of a transaction, or of a read of several keys. */
export const TRANSACTION_KEYS_MAX = 100;

/** The size of all values that it sends, or reads. */
export const TRANSACTION_BYTES_MAX = 4 * 1024 * 1024;
