/** What nodes and clients agree on for a *shared request*: a batch that stands for several single requests. */

export const SHARED_CALLS_MAX = 32;
/** Of the body, and of the values in the response. */
export const SHARED_BYTES_MAX = 128 * 1024;

/** The value of `Quorate-Sharing`, by which a node announces that it serves shared requests. */
export const sharingAnnouncement = (defaultTimeoutMs: number): string => `timeout=${defaultTimeoutMs}`;

/** The node's default timeout. Undefined if this is no announcement. */
export function announcedTimeoutMs(announcement: string | undefined): number | undefined {
  const digits = /^timeout=(\d+)/.exec(announcement ?? '')?.[1];
  return digits === undefined ? undefined : Number(digits);
}
