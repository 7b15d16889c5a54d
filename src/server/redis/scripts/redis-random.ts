/**
 * Gives `math.random` the generator of Redis (POSIX `lrand48`), so that a seed yields the same numbers in both. Written
 * in Lua, it would take up to ten times the steps.
 *
 * The interpreter has the `rand` of musl. Both are linear congruential generators that return the top 31 bits of their
 * state. So only the constants differ, if the 48 bits of `lrand48` are kept at the top of the 64 bits of `rand`.
 */

const OP = {
  i32: 0x41,
  i64: 0x42,
  subtract32: 0x6b,
  add: 0x7c,
  multiply: 0x7e,
  shiftLeft: 0x86,
  extend: 0xad,
} as const;
const STORE = [0x37, 3, 0];
/** Where the vendored build keeps the state of `rand`. It identifies the code of `srand`, which has no name there. */
const STATE_ADDRESS = 28_672n;
/** Pushes the address of the state, and the seed. */
const STATE_AND_SEED = [OP.i32, ...signedLeb(STATE_ADDRESS), 0x20, 0];

const constant = (value: bigint): readonly number[] => [OP.i64, ...signedLeb(value)];
const advance = (factor: bigint, increment: bigint): Buffer =>
  Buffer.from([...constant(factor), OP.multiply, ...constant(increment), OP.add]);
const seed = (...code: readonly number[]): Buffer => Buffer.from([...STATE_AND_SEED, ...code, ...STORE]);

const REPLACEMENTS = [
  { musl: advance(6_364_136_223_846_793_005n, 1n), redis: advance(0x5_deec_e66dn, 0xbn << 16n) },
  {
    musl: seed(OP.i32, 1, OP.subtract32, OP.extend),
    redis: seed(OP.extend, ...constant(32n), OP.shiftLeft, ...constant(0x330en << 16n), OP.add),
  },
];

export function withRedisRandom(code: Buffer): Buffer {
  for (const { musl, redis } of REPLACEMENTS) {
    const at = code.indexOf(musl);
    if (at >= 0) return Buffer.concat([code.subarray(0, at), redis, code.subarray(at + musl.length)]);
  }
  return code;
}

function signedLeb(value: bigint): readonly number[] {
  return value < 0x40n ? [Number(value)] : [Number(value & 0x7fn) | 0x80, ...signedLeb(value >> 7n)];
}
