/** The release of Redis that nodes report. Libraries and scripts would disable features for a lower one. */
export const REDIS_VERSION = '7.4.0';
