import type { Update, Updated } from '../../../core/key-change.ts';
import { valueIn } from '../../collections/types/stored-value.ts';

/** The short reply in the receipt of a touch. */
export const TOUCHED = 0x746f_7563;

const UNCHANGED: Updated = { change: undefined, lifeMs: undefined, reply: new Uint8Array(0), shortReply: TOUCHED };

/**
 * A touch in a linearizable bucket: writes the current value again, with the expiry of the request. A paged value keeps
 * its pages. A hash with expiring fields stays unchanged, because the expiry of its key is part of its value.
 */
export const TOUCH_UPDATE: Update = {
  kind: 'update',
  // The input of Redis commands begins with their protocol version.
  input: Uint8Array.of(0),
  apply(before, _nowMs, _ttlMs, paging) {
    if (before === undefined) return UNCHANGED;
    const stored = valueIn(before, paging?.pages);
    if (stored.type === 'hash' && stored.expiries !== undefined) return UNCHANGED;
    const { value, contentType, meta } = before;
    return { ...UNCHANGED, change: { kind: 'put', value, contentType, meta } };
  },
};

export const isTouchInput = (input: Uint8Array): boolean => Buffer.compare(input, TOUCH_UPDATE.input) === 0;
