/** The keys of the timeline workload: messages in rooms. The room is their partition key. */

/** The number of values that a read asks for. */
export const TIMELINE_VALUES = 20;
const ROOMS_MAX = 1000;
/** The length of a Unix time in milliseconds. */
const TIME_DIGITS = 13;

/** The prefix of a message's room. With few `keys` there are fewer rooms, so that each has enough for a read. */
export const roomOf = (number: number, keys: number): string =>
  `room-${number % Math.min(ROOMS_MAX, Math.floor(keys / TIMELINE_VALUES))}/`;

/** The key of one of the `keys` messages that are written first. It sorts before all appended ones. */
export const filledKey = (number: number, keys: number): string =>
  roomOf(number, keys) + `${number}`.padStart(TIME_DIGITS, '0');

/** Begins with the time, so that it also sorts after the messages of earlier runs. `tag`: unique to the run. */
export const appendedKey = (number: number, keys: number, tag: string): string =>
  `${roomOf(number, keys)}${Date.now()}-${tag}-${number}`;
