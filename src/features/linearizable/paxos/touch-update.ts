import type { CurrentValue, Update, Updated } from '../../../core/key-change.ts';
import type { PageSource } from '../../../core/pages/page.ts';

/** The tag in the receipt of a touch. */
export const TOUCHED = 0x746f_7563;

const UNCHANGED: Updated = { change: undefined, lifeMs: undefined, reply: new Uint8Array(0), shortReply: TOUCHED };

/** No Redis command is sent as this input: theirs begins with a protocol version, which is never 0. */
const INPUT = Uint8Array.of(0);

/** A touch in a linearizable bucket: writes the current value again, with the request's expiry. Its pages stay. */
export const touchUpdate = (canTouch: (value: CurrentValue, pages: PageSource | undefined) => boolean): Update => ({
  kind: 'update',
  input: INPUT,
  apply(before, _nowMs, _ttlMs, paging) {
    if (before === undefined || !canTouch(before, paging?.pages)) return UNCHANGED;
    const { value, contentType, meta } = before;
    return { ...UNCHANGED, change: { kind: 'put', value, contentType, meta } };
  },
});

export const isTouchInput = (input: Uint8Array): boolean => Buffer.compare(input, INPUT) === 0;
