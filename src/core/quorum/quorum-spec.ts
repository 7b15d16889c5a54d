/**
 * What a request's r, w, pr and pw demand (Dynamo 4.5). {@link requirementsOn} turns them into numbers for the owners
 * of one partition, and `./reply-tally.ts` counts the replies against these.
 */

/**
 * How many replicas must reply. `quorum` is a majority of the owners; `local_quorum` of those in the zone of the
 * receiving node, or of all if it has none; `each_quorum` of those in every zone.
 */
export type QuorumLevel = CountLevel | ZoneLevel;
export type CountLevel = number | 'one' | 'quorum' | 'all';
type ZoneLevel = 'local_quorum' | 'each_quorum';

/** A request's r or w (`total`), and its pr or pw (`owners`, 0 for none). */
export interface Quorum {
  readonly total: QuorumLevel;
  readonly owners: QuorumLevel;
}

/** How many of the owners `of` must reply. `total` counts their fallbacks too (sloppy quorum), `owners` does not. */
export interface QuorumRequirement<N> {
  readonly of: readonly N[];
  readonly total: number;
  readonly owners: number;
}

/** `part` is the parameter at fault; `reason` says what was expected. */
export interface QuorumProblem {
  readonly part: 'total' | 'owners';
  readonly reason: string;
}

/** The index of a word is its number in messages between nodes. */
export const LEVEL_WORDS = ['one', 'quorum', 'all', 'local_quorum', 'each_quorum'] as const;
export const LEVEL_NAMES = `${LEVEL_WORDS.slice(0, -1).join(', ')} or ${LEVEL_WORDS.at(-1)}`;

/** The level that this word names in any letter case, if any. */
export const levelWord = (word: unknown): (typeof LEVEL_WORDS)[number] | undefined =>
  typeof word === 'string' ? LEVEL_WORDS.find((known) => known === word.toLowerCase()) : undefined;

/** Parses a word, or a plain decimal number of at least `least` (0 for pr and pw). Undefined for anything else. */
export function parseLevel(text: string, least: 0 | 1): QuorumLevel | undefined {
  return /^[1-9][0-9]*$/.test(text) || (text === '0' && least === 0) ? Number(text) : levelWord(text);
}

/** The level as a number of replicas, 1..n. Undefined if it is not an integer in that range. */
export function resolveLevel(level: CountLevel, n: number): number | undefined {
  if (level === 'one') return 1;
  if (level === 'quorum') return majorityOf(n);
  if (level === 'all') return n;
  return Number.isInteger(level) && level >= 1 && level <= n ? level : undefined;
}

/** Whether some partition with n owners can meet the level. */
export function isWithin(level: QuorumLevel, n: number): boolean {
  return isByZone(level) || resolveLevel(level, n) !== undefined;
}

/** Why the quorum cannot be met with n owners. Nothing is lowered to fit (rule exact-quorums). */
export function quorumProblem({ total, owners }: Quorum, n: number): QuorumProblem | undefined {
  if (!isWithin(total, n)) return { part: 'total', reason: expected(1, n, total) };
  if (owners === 0) return undefined;
  if (!isWithin(owners, n)) return { part: 'owners', reason: expected(0, n, owners) };
  if (isByZone(total) || isByZone(owners)) return undefined;
  const most = resolveLevel(total, n) ?? n;
  if ((resolveLevel(owners, n) ?? n) <= most) return undefined;
  return { part: 'owners', reason: `expected at most the ${most} replicas that must answer, got ${owners}` };
}

/** Resolves the quorum for the owners `of`. A number above their count means all of them. */
export function requirementsOn<N>(
  { total, owners }: Quorum,
  of: readonly N[],
  zoneOf: (owner: N) => string,
  localZone: string,
): readonly QuorumRequirement<N>[] {
  if (!isByZone(total) && !isByZone(owners)) return [requirementOn(of, total, owners)];
  const requirements: QuorumRequirement<N>[] = [];
  for (const group of groupsOf(total, of, zoneOf, localZone)) requirements.push(requirementOn(group, total, 0));
  for (const group of groupsOf(owners, of, zoneOf, localZone)) requirements.push(requirementOn(group, 0, owners));
  return requirements;
}

/** The groups of owners that must each meet the level. */
function groupsOf<N>(
  level: QuorumLevel,
  of: readonly N[],
  zoneOf: (owner: N) => string,
  localZone: string,
): readonly (readonly N[])[] {
  if (level === 0) return [];
  if (!isByZone(level)) return [of];
  const inZone = (zone: string): readonly N[] => of.filter((owner) => zoneOf(owner) === zone);
  if (level === 'each_quorum') return [...new Set(of.map(zoneOf))].map(inZone);
  const local = inZone(localZone);
  // The local zone may have no owner, such as that of a node that only votes but serves requests too.
  return [local.length === 0 ? of : local];
}

function requirementOn<N>(of: readonly N[], total: QuorumLevel, owners: QuorumLevel): QuorumRequirement<N> {
  return { of, total: countOf(total, of.length), owners: countOf(owners, of.length) };
}

function countOf(level: QuorumLevel, n: number): number {
  if (level === 0) return 0;
  return isByZone(level) ? majorityOf(n) : (resolveLevel(level, n) ?? n);
}

/** How many replies the requirements need together. */
export function requiredBy(requirements: readonly QuorumRequirement<unknown>[]): number {
  let sum = 0;
  for (const { total } of requirements) sum += total;
  return sum;
}

export const isOne = (level: QuorumLevel): boolean => level === 1 || level === 'one';

export const isByZone = (level: QuorumLevel): level is ZoneLevel => level === 'local_quorum' || level === 'each_quorum';

/** False for `local_quorum` and `each_quorum`: they require a majority of the owners in each zone that they count. */
export const isBelowMajority = (level: QuorumLevel, n: number): boolean =>
  !isByZone(level) && countOf(level, n) < majorityOf(n);

export const majorityOf = (count: number): number => Math.floor(count / 2) + 1;

function expected(least: number, n: number, level: QuorumLevel): string {
  return `expected ${least}..${n} (n = ${n}), ${LEVEL_NAMES}, got ${level}`;
}
