const NAME_LENGTH_MAX = 64;

/**
 * Marks a bucket with partition keys, as in `messages~room`. It is unreserved in URLs (RFC 3986), and shells expand it
 * only at the start of a word.
 */
const PARTITION_KEY_MARK = '~';

export const BUCKET_NAME = {
  pattern: /^[A-Za-z0-9._-]+(?:~[A-Za-z0-9._-]+)?$/,
  lengthMax: NAME_LENGTH_MAX,
  expected: `1-${NAME_LENGTH_MAX} of A-Z a-z 0-9 . _ -, with at most one ~ between them, and not . or ..`,
} as const;

export const isBucket = (text: string): boolean =>
  text.length <= NAME_LENGTH_MAX && BUCKET_NAME.pattern.test(text) && text !== '.' && text !== '..';

/** Whether the bucket keeps keys together that have the same part before their first `/`. */
export const hasPartitionKeys = (bucket: string): boolean => bucket.includes(PARTITION_KEY_MARK);
