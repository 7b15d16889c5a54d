/** Draws which key is next: a number from 0. */
export type KeyChooser = () => number;

export function uniform(keys: number, random: () => number): KeyChooser {
  return () => Math.floor(random() * keys);
}

/** Draws every key once in `keys` draws, each far from the last. Sorted writes would be a store's best case. */
export function scattered(keys: number): KeyChooser {
  const gcd = (a: number, b: number): number => (b === 0 ? a : gcd(b, a % b));
  // Steps of the golden ratio spread most evenly.
  let step = Math.round((keys * (Math.sqrt(5) - 1)) / 2);
  while (gcd(step, keys) > 1) step++;
  let key = 0;
  return () => {
    key = (key + step) % keys;
    return key;
  };
}

/**
 * YCSB draws ranks from so many whatever the number of keys, so that the skew does not depend on it. Its zeta is a
 * constant in YCSB too.
 */
const YCSB_ITEMS = 10_000_000_000;
const YCSB_ZETA = 26.46902820178302;

/**
 * A few keys are asked for most, and they are spread over all: a rank is drawn from ten billion, hashed, and taken
 * modulo the number of keys (YCSB's ScrambledZipfianGenerator, with another hash). With 100,000 keys the hottest gets
 * 3.8 % of all operations.
 */
export function scrambledZipfian(keys: number, random: () => number): KeyChooser {
  const ranks = zipfian(YCSB_ITEMS, random, YCSB_ZETA);
  return () => hash(ranks.next()) % keys;
}

/**
 * The newest key is asked for most, the one before it less, and so on back to the first (YCSB's SkewedLatestGenerator).
 * `count` tells how many keys there are by now, at least 2; it never goes down.
 */
export function latest(count: () => number, random: () => number): KeyChooser {
  const ages = zipfian(count(), random);
  return () => {
    const keys = count();
    ages.grow(keys);
    return keys - 1 - ages.next();
  };
}

/** 32 bits of a rank of up to 53, by the finalizer of MurmurHash3 over both halves. */
export function hash(rank: number): number {
  return finalize(finalize(Math.floor(rank / 2 ** 32) ^ 0x9e3779b9) ^ (rank >>> 0));
}

function finalize(bits: number): number {
  let h = bits;
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return (h ^ (h >>> 16)) >>> 0;
}

/** The skew of YCSB's workloads. */
export const ZIPFIAN_THETA = 0.99;
const ALPHA = 1 / (1 - ZIPFIAN_THETA);
const ZETA_2 = 1 + 0.5 ** ZIPFIAN_THETA;

/**
 * Draws ranks 0, 1, 2, ... with P(rank) proportional to 1 / (rank + 1)^theta, each in constant time.
 *
 * Law (Gray et al., "Quickly generating billion-record synthetic databases", SIGMOD 1994, section 3.2), with u uniform
 * in [0, 1):
 *   zeta(n) = sum of 1 / i^theta for i in 1..n, alpha = 1 / (1 - theta), eta = (1 - (2/n)^(1 - theta)) / (1 - zeta(2) /
 *   zeta(n)) u zeta(n) < 1: rank 0; < 1 + 0.5^theta: rank 1; else floor(n (eta u - eta + 1)^alpha)
 * Ranks 0 and 1 are exact; the others follow the continuous curve. `zeta` of the items is given where it is known: to
 * add up ten billion terms takes minutes.
 */
export function zipfian(items: number, random: () => number, zeta = zetaOf(0, items, 0)) {
  let [count, sum] = [items, zeta];
  return {
    next(): number {
      const u = random();
      if (u * sum < 1) return 0;
      if (u * sum < ZETA_2) return 1;
      const eta = (1 - (2 / count) ** (1 - ZIPFIAN_THETA)) / (1 - ZETA_2 / sum);
      return Math.min(count - 1, Math.floor(count * (eta * u - eta + 1) ** ALPHA));
    },
    /** More ranks than before. Costs the new terms alone. */
    grow(to: number): void {
      if (to <= count) return;
      sum = zetaOf(count, to, sum);
      count = to;
    },
  };
}

/** zeta(to), given zeta(from). */
function zetaOf(from: number, to: number, zeta: number): number {
  let sum = zeta;
  for (let i = from + 1; i <= to; i++) sum += 1 / i ** ZIPFIAN_THETA;
  return sum;
}
