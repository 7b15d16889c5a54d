/**
 * A timestamp of a hybrid logical clock (HLC, Kulkarni et al. 2014) in one number: milliseconds since 1970, and a count
 * of events within each.
 *
 * A write gets a greater timestamp than every write that it covers, whatever the wall clocks say. So the order of
 * timestamps never contradicts causality, and last-write-wins (LWW) has the same winner everywhere (rule
 * causal-timestamps).
 */
export type Timestamp = number & { readonly __timestamp: unique symbol };

/** Events within one millisecond. More than these borrow from the next one. 2^53 is reached in the year 2248. */
const EVENTS = 1024;

export const NO_TIMESTAMP = 0 as Timestamp;

export const timestampAt = (wallMs: number): Timestamp => (Math.max(0, Math.floor(wallMs)) * EVENTS) as Timestamp;

export const timestampMs = (timestamp: Timestamp): number => Math.floor(timestamp / EVENTS);

/** The least timestamp for an event at this time that comes after `last`. */
export const timestampAfter = (last: Timestamp, wallMs: number): Timestamp =>
  Math.max(last + 1, timestampAt(wallMs)) as Timestamp;

/** TTLs in ms are below this, and expiry times in ms since 1970 above (it is 2001). So one number holds either. */
const ABSOLUTE_EXPIRY_MS_MIN = 1e12;

export const isAbsoluteExpiry = (lifeMs: number): boolean => lifeMs >= ABSOLUTE_EXPIRY_MS_MIN;

/**
 * The expiry time of a value that is written now with this TTL or expiry time ({@link isAbsoluteExpiry}). A TTL counts
 * from the timestamp if that is later than the clock. A node may have started beside one whose clock is ahead, and have
 * taken that for the time: its values would expire too early by the right clock.
 */
export const expiryTimeMs = (timestamp: Timestamp, nowMs: number, lifeMs: number): number => {
  const fromMs = Math.max(Math.floor(nowMs), timestampMs(timestamp));
  return isAbsoluteExpiry(lifeMs) ? Math.max(fromMs, lifeMs) : fromMs + lifeMs;
};
