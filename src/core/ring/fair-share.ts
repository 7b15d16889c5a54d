import { invariant } from '../invariant.ts';
import { groupedBy, sum } from '../lists.ts';
import type { Location } from './location.ts';
import { type SpreadGroup, spreadGroups } from './spread.ts';

export interface Holder extends Location {
  /** The member's share relative to others: an integer from 1. */
  readonly weight: number;
}

/** A fair number of partitions, and the integers next to it. */
export interface Share {
  readonly exact: number;
  readonly floor: number;
  readonly ceil: number;
}

export interface FairShares {
  /** In the order of the members. */
  readonly members: readonly Share[];
  readonly zones: ReadonlyMap<string, Share>;
}

/** Members that share replicas of every partition by weight. */
interface Pool {
  readonly replicas: number;
  readonly weight: number;
}

type Pools = ReadonlyMap<Holder, Pool>;
type Subgroup = readonly Holder[];

/**
 * How many of the Q partitions each member and each zone should hold. Every partition has `replicas` distinct owners,
 * which are spread as {@link spreadGroups} says.
 *
 * Laws, with `perWeight(m) = share(m) / weight(m)`:
 * 1. The shares add up to Q x replicas; a member's is at most Q.
 * 2. The shares of a group add up to Q x least at the least and Q x most at the most, and those of a subgroup to at
 *    most Q.
 * 3. Within laws 1 and 2, the shares are max-min fair by weight: if perWeight(a) < perWeight(b), nothing can move from
 *    b to a because of a limit of law 2. Only these shares are.
 *
 * So a share is Q x replicas x weight / sum of weights, unless a limit prevents it. Members that reach a limit stay
 * there, and the others share the rest by weight (water-filling, exact in integers).
 */
export function fairShares(members: readonly Holder[], partitions: number, replicas: number): FairShares {
  for (const { weight } of members) invariant(Number.isSafeInteger(weight) && weight > 0, `weight ${weight}`);
  const pools = poolsOf(spreadGroups(members, replicas), replicas);
  const zones = groupedBy(members, ({ zone }) => zone);
  return {
    members: members.map((member) => shareOf([member], pools, partitions)),
    zones: new Map(Array.from(zones, ([zone, inZone]) => [zone, shareOf(inZone, pools, partitions)])),
  };
}

/**
 * Shares the replicas among the groups by weight. A group whose share is outside its limits is fixed at the limit, and
 * the others share the rest again, until all shares fit.
 *
 * Each pass fixes only the groups below their limits, or only those above, whichever deviate more in total. If those
 * below do, raising them leaves less for all others, so they would still be below in the next pass: fixing them is
 * final. Those above may then fit after all. The reverse holds too.
 */
function poolsOf(groups: readonly SpreadGroup<Holder>[], replicas: number): Pools {
  const limited = new Map<SpreadGroup<Holder>, number>();
  for (;;) {
    const free = groups.filter((group) => !limited.has(group));
    const left = replicas - sum([...limited.values()]);
    const freeSubgroups = free.flatMap(({ subgroups }) => subgroups);
    const pools = new Map([
      ...filled(freeSubgroups, left),
      ...Array.from(limited, ([{ subgroups }, limit]) => [...filled(subgroups, limit)]).flat(),
    ]);
    const beyond = free.flatMap((group) => {
      const held = shareOf(group.subgroups.flat(), pools, 1).exact;
      const limit = Math.min(group.most, Math.max(group.least, held));
      return limit === held ? [] : [{ group, limit, lack: limit - held }];
    });
    if (beyond.length === 0) return pools;
    const sign = Math.sign(sum(beyond.map(({ lack }) => lack))) || 1;
    for (const { group, limit, lack } of beyond) if (Math.sign(lack) === sign) limited.set(group, limit);
  }
}

/** Shares `replicas` by weight among the subgroups, none of which gets more than one. */
function filled(subgroups: readonly Subgroup[], replicas: number): Pools {
  const weights = subgroups.map(weightOf);
  // If weight x earns one replica of every partition, a subgroup of weight w gets min(1, w/x). Finds the lowest such x
  // among the weights for which the replicas suffice: subgroups of at least that weight are full.
  const x = Math.min(...weights.filter((at) => sum(weights.map((weight) => Math.min(at, weight))) <= replicas * at));
  const full = subgroups.filter((_, index) => (weights[index] ?? 0) >= x);
  const rest = subgroups.filter((subgroup) => !full.includes(subgroup)).flat();
  const pools = [...full.map((subgroup) => [subgroup, 1] as const), [rest, replicas - full.length] as const];
  return new Map(
    pools.flatMap(([members, share]) => {
      const pool = { replicas: share, weight: weightOf(members) };
      return members.map((member) => [member, pool] as const);
    }),
  );
}

/**
 * The total share of one member, one zone or one group. Zones, machines and members nest, so these members make up
 * whole pools, and a part of at most one more. The sum thus has a single denominator, and stays exact.
 */
function shareOf(members: readonly Holder[], pools: Pools, partitions: number): Share {
  let whole = 0;
  let subgroup: Pool = { replicas: 0, weight: 1 };
  for (const [pool, those] of groupedBy(members, (member) => pools.get(member))) {
    invariant(pool !== undefined, 'every member is in a pool');
    const weight = weightOf(those);
    if (weight === pool.weight) whole += pool.replicas;
    else subgroup = { replicas: pool.replicas * weight, weight: pool.weight };
  }
  return share(partitions, whole * subgroup.weight + subgroup.replicas, subgroup.weight);
}

/** partitions x numerator / denominator. Both operands are exact, so rounding never reaches another integer. */
function share(partitions: number, numerator: number, denominator: number): Share {
  const product = partitions * numerator;
  invariant(Number.isSafeInteger(product) && denominator > 0, `share ${product}/${denominator}`);
  const exact = product / denominator;
  return { exact, floor: Math.floor(exact), ceil: Math.ceil(exact) };
}

const weightOf = (members: readonly Holder[]): number => sum(members.map(({ weight }) => weight));
