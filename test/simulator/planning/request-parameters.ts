import { UNLIMITED } from '../../../src/core/cluster/bucket-properties.ts';
import type { CountLevel, QuorumLevel } from '../../../src/core/quorum/quorum-spec.ts';
import type { GetRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import type { Dice } from '../world/chance.ts';

/**
 * - `siblings`: an ordinary bucket.
 * - `last`: the last write wins. `brief`: values expire. `once`: every write may come again.
 * - `types`: counters, sets and maps.
 * - `refuse`: conflicts are refused.
 */
type BucketKind = 'siblings' | 'last' | 'brief' | 'once' | 'types' | 'refuse';

/**
 * The parameters and headers of one request. What depends on earlier answers is named here, and filled in when it is
 * sent.
 */
export interface Asks {
  readonly timeoutMs: number;
  /** `r` of a read, `w` of a write. Left out: the default. */
  readonly level?: QuorumLevel;
  /** `r` of a write. */
  readonly readLevel?: QuorumLevel;
  /** `pr` or `pw`. */
  readonly owners?: CountLevel;
  /** False: only owners count. */
  readonly sloppy?: boolean;
  /** `sloppy` is the cluster's default, and the request does not name it. */
  readonly omitsSloppy?: true;
  readonly ttlMs?: number | undefined;
  /** `date`: the end of that time is sent in place of it. */
  readonly expires?: 'never' | 'date';
  /** A read of one sibling that the client has seen, or a write that is answered with what is there after it. */
  readonly variant?: 'sibling' | 'returnvalue';
  readonly explain?: true;
  /**
   * `seen`: of the client's last answer about the key; `stale`: of an earlier one; `first`: of its first one; `others`:
   * of another client's last one; `foreign`: of another key; `forged`: made up.
   */
  readonly context?: 'none' | 'seen' | 'stale' | 'first' | 'others' | 'foreign' | 'forged';
  /**
   * What must hold for the write: the key has no value, has one, or still has the one that a read showed last, or
   * earlier, or that was written last.
   */
  readonly condition?: 'absent' | 'present' | 'seen' | 'stale' | 'written';
  /** With a content type and metadata, which tell the request's number. */
  readonly isDescribed?: true;
  /** The nodes to which the same write goes again, with its `Idempotency-Key`. */
  readonly again?: readonly number[] | undefined;
  /** Not only once the first attempt has been answered. */
  readonly isAgainAtOnce?: boolean;
  /** So long after that answer, when others have written. */
  readonly againAfterMs?: number;
}

/**
 * How the clients of one run behave: some runs have only patient ones, in others most give up at once (swarm testing,
 * Groce et al. 2012).
 */
export interface Manners {
  /** The share of requests that are given some milliseconds only. */
  readonly impatience: number;
  /** The share of requests that come a moment after another one for the same key. */
  readonly haste: number;
  /** The share of requests for which only owners count. */
  readonly strictness: number;
  /** The share of writes that come with a context, or with a condition. */
  readonly contexts: number;
  /** The share of lasting values that expire. */
  readonly expiry: number;
  /** The share of values that make no sense. */
  readonly nonsense: number;
  /** Everybody asks for a majority. */
  readonly isPlain: boolean;
}

export function drawManners(dice: Dice): Manners {
  // Many at once who hardly wait for an answer: what they meet is what others have not finished.
  const isCrowd = dice.chance(0.35);
  return {
    impatience: isCrowd ? 0.5 : dice.pick([0.02, 0.02, 0.2]),
    haste: isCrowd ? dice.pick([0.8, 0.97]) : dice.pick([0, 0, 0.4]),
    strictness: dice.chance(0.2) ? 1 : 0.3,
    contexts: dice.next(),
    expiry: dice.pick([0, 0, 0.2]),
    nonsense: dice.chance(0.3) ? 0.05 : 0,
    isPlain: dice.chance(0.6),
  };
}

interface Drawing {
  readonly bucket: BucketKind;
  readonly isRead: boolean;
  readonly isDelete: boolean;
  readonly n: number;
  readonly nodes: number;
  readonly dice: Dice;
  readonly manners: Manners;
  /** Keys come and go by the thousand: lives are of any length, and any write may come again. */
  readonly isChurn?: boolean;
}

type Parameter =
  /** `drawn` says what clients send, for a person. */
  | { readonly drawn: string; readonly draw: (drawing: Drawing) => Partial<Asks> }
  /** The HTTP server deals with it alone, which the simulator leaves out: the test that has it. */
  | { readonly testedIn: string };

const PATIENT_MS = [300, 3000] as const;
const DECADE_MS = 3650 * 86_400_000;
/** Longer than any run, with its long faults and the minutes that `forgetDeletedKeys` skips. Wrong clocks may outlast it. */
const LONG_TTL_MS = 7_200_000;

/**
 * What the clients of a run send, for each parameter and header of `docs/http.md`. Every request is drawn from this
 * table.
 */
export const REQUEST_PARAMETERS: Readonly<Record<string, Parameter>> = {
  r: {
    drawn:
      'left out, every number and word; now and then 0, or more than there are nodes, which must be refused; one, quorum or all in some writes',
    draw: (drawing) => (drawing.isRead ? drawLevel(drawing) : drawReadLevel(drawing)),
  },
  w: {
    drawn: 'as r',
    draw: (drawing) => (drawing.isRead ? {} : drawLevel(drawing)),
  },
  pr: {
    drawn: '0 to n, also more than r',
    draw: (drawing) => (drawing.isRead ? drawOwners(drawing) : {}),
  },
  pw: {
    drawn: 'as pr',
    draw: (drawing) => (drawing.isRead ? {} : drawOwners(drawing)),
  },
  sloppy: {
    drawn: 'false in all requests of some runs, and in a third of the others',
    draw: ({ dice, manners }) => ({ sloppy: !dice.chance(manners.strictness) }),
  },
  timeout: {
    drawn: '1 ms to 3 s; in a third of the runs half of all requests have some milliseconds only',
    draw: ({ dice, manners }) => ({
      timeoutMs: dice.chance(manners.impatience) ? Math.round(dice.skewed(1, 20)) : dice.whole(...PATIENT_MS),
    }),
  },
  ttl: {
    drawn:
      'some seconds, with further requests around the moment of expiry; half an hour, which must not end early; 1 ms to 10 years for keys by the thousand',
    draw: (drawing) => (drawing.isRead || drawing.isDelete ? {} : drawTtl(drawing)),
  },
  expires: {
    drawn: 'the date in place of a ttl; never',
    draw: ({ isRead, isDelete, bucket, dice, isChurn = false }) => {
      if (isRead || isDelete || bucket === 'types' || !dice.chance(isChurn ? 0.5 : 0.1)) return {};
      return { expires: bucket === 'brief' || isChurn ? 'date' : 'never' };
    },
  },
  keepttl: {
    drawn: 'in all increments of one linearizable counter, each with another ttl (`drawIncrements`)',
    draw: () => ({}),
  },
  returnvalue: {
    drawn: 'true in a tenth of the writes',
    draw: ({ isRead, isDelete, dice }) => (!isRead && !isDelete && dice.chance(0.1) ? { variant: 'returnvalue' } : {}),
  },
  dot: {
    drawn: 'of a sibling that the client has seen, which may be gone',
    draw: ({ bucket, isRead, dice }) =>
      bucket === 'siblings' && isRead && dice.chance(0.1) ? { variant: 'sibling' } : {},
  },
  explain: {
    drawn: 'true in a fifth of the requests',
    draw: ({ bucket, dice }) => (bucket !== 'refuse' && dice.chance(0.2) ? { explain: true } : {}),
  },
  'Causal-Context': {
    drawn: "the client's last one, an earlier one, its first one, another client's; one of another key, a forged one",
    draw: (drawing) => (drawing.isRead ? {} : drawContext(drawing)),
  },
  'Content-Type': {
    drawn: 'in a fifth of the writes, and compared by reads',
    draw: ({ bucket, isRead, isDelete, dice }) =>
      bucket === 'siblings' && !isRead && !isDelete && dice.chance(0.2) ? { isDescribed: true } : {},
  },
  'Quorate-Meta-NAME': { drawn: 'with Content-Type', draw: () => ({}) },
  'If-Match': {
    drawn: 'an ETag that a read or a write has returned, which may be outdated; *',
    draw: ({ bucket, isRead, dice, manners }) =>
      bucket === 'refuse' && !isRead && dice.chance(manners.contexts)
        ? { condition: dice.pick(['seen', 'seen', 'stale', 'written', 'present'] as const) }
        : {},
  },
  'If-None-Match': {
    drawn: '* (on reads: src/server/http/data/kv-read.test.ts)',
    draw: ({ bucket, isRead, isDelete, dice, manners }) =>
      bucket === 'refuse' && !isRead && !isDelete && dice.chance(manners.contexts / 2) ? { condition: 'absent' } : {},
  },
  'Idempotency-Key': {
    drawn: 'the same write again, at once or late, after others have written, to any nodes',
    draw: (drawing) => (drawing.isRead || (drawing.isDelete && !drawing.isChurn) ? {} : drawRepetition(drawing)),
  },
  'Idempotency-Age': {
    drawn: 'whenever a conditional write goes again; 0 on half of the first attempts in races',
    draw: () => ({}),
  },
  ETag: { testedIn: 'src/server/http/response/representations.test.ts' },
  'If-Unmodified-Since': { testedIn: 'src/server/http/data/kv-write.test.ts' },
  'Content-Encoding': { testedIn: 'src/server/http/data/kv-write.test.ts' },
  'Content-Range': { testedIn: 'src/server/http/data/kv-write.test.ts' },
  'Transfer-Encoding': { testedIn: 'src/server/http/request/request-head.test.ts' },
  Origin: { testedIn: 'src/server/http/browser/cors.test.ts' },
  Authorization: { testedIn: 'src/server/http/access.slow.test.ts' },
  Host: { testedIn: 'src/server/http/browser/origin-policy.test.ts' },
  'Sec-Fetch-Site': { testedIn: 'src/server/http/browser/origin-policy.test.ts' },
  'Quorate-Key': { testedIn: 'src/client/calls/key-header.test.ts' },
  traceparent: { testedIn: 'src/server/http/request/traceparent.test.ts' },
};

/** All parameters of one request. */
export function drawAsks(drawing: Drawing): Asks {
  const drawn = Object.values(REQUEST_PARAMETERS).map((one) => ('draw' in one ? one.draw(drawing) : {}));
  return Object.assign({ timeoutMs: PATIENT_MS[1] }, ...drawn);
}

function drawLevel({ bucket, isRead, n, nodes, dice, manners }: Drawing): Partial<Asks> {
  if (dice.chance(manners.nonsense)) return { level: dice.pick([0, nodes + 1]) };
  if (manners.isPlain) return { level: 'quorum' };
  // A majority agrees in any case: more can be demanded, not less, but of a read that takes what one owner has.
  if (bucket === 'refuse')
    return dice.chance(0.8) ? {} : { level: isRead ? dice.pick(['one', 'all'] as const) : 'all' };
  return { level: dice.pick<QuorumLevel>(['one', 'quorum', 'all', dice.whole(1, n), 'local_quorum', 'each_quorum']) };
}

function drawReadLevel({ bucket, dice, manners }: Drawing): Partial<Asks> {
  if (manners.isPlain || (bucket !== 'siblings' && bucket !== 'types') || !dice.chance(0.3)) return {};
  return { readLevel: dice.pick<QuorumLevel>([1, 'one', 'quorum', 'all']) };
}

function drawOwners({ bucket, n, dice, manners }: Drawing): Partial<Asks> {
  if (bucket === 'refuse' || !dice.chance(0.2)) return {};
  return { owners: manners.isPlain ? 1 : dice.pick<CountLevel>([1, 'one', 'quorum', dice.whole(0, n)]) };
}

function drawTtl({ bucket, dice, manners, isChurn }: Drawing): Partial<Asks> {
  if (isChurn)
    return dice.chance(0.2) ? {} : { ttlMs: dice.pick([1, dice.whole(1, 100), dice.whole(1000, 9000), DECADE_MS]) };
  const brief = { ttlMs: dice.whole(1000, 5000) };
  if (bucket === 'brief') return brief;
  if (bucket === 'refuse') return dice.chance(manners.expiry) ? brief : {};
  return (bucket === 'last' || bucket === 'types') && dice.chance(0.3) ? { ttlMs: LONG_TTL_MS } : {};
}

function drawContext({ bucket, dice, manners }: Drawing): Partial<Asks> {
  if (bucket === 'types') return dice.chance(0.5) ? { context: 'seen' } : {};
  // Of keys where the last write wins: from before the first write.
  if (bucket === 'last') return dice.chance(0.5) ? { context: 'first' } : {};
  if (bucket !== 'siblings') return {};
  if (dice.chance(manners.nonsense)) return { context: dice.pick(['foreign', 'forged']) };
  if (!dice.chance(manners.contexts)) return { context: 'none' };
  return { context: dice.chance(0.3) ? dice.pick(['stale', 'stale', 'first', 'others']) : 'seen' };
}

function drawRepetition({ bucket, nodes, dice, isChurn }: Drawing): Partial<Asks> {
  const share = isChurn ? 0.3 : { siblings: 0, last: 0, brief: 0, once: 0.8, types: 0.4, refuse: 0.35 }[bucket];
  if (!dice.chance(share)) return {};
  const again = Array.from({ length: dice.whole(1, 2) }, () => dice.whole(0, nodes - 1));
  if (dice.chance(0.3)) return { again, isAgainAtOnce: true };
  return dice.chance(0.3) ? { again, againAfterMs: dice.whole(500, 6000) } : { again };
}

/** The parameters of a read as the nodes know them. */
export function parametersOfRead({ level, owners, sloppy, omitsSloppy, explain }: Partial<Asks>): Partial<GetRequest> {
  return { r: level, pr: owners, sloppy: omitsSloppy ? undefined : sloppy, explain };
}

/** How long the value of a write lives, as the nodes take it. `nowMs` is the time by their clocks. */
export function lifeMsOf({ ttlMs, expires, again = [] }: Partial<Asks>, nowMs: number): number | undefined {
  if (expires === 'never') return UNLIMITED;
  // A write that goes again would name another date each time.
  return ttlMs !== undefined && expires === 'date' && again.length === 0 ? Math.round(nowMs) + ttlMs : ttlMs;
}

/** Those of a write. */
export function parametersOfWrite(asks: Partial<Asks>): Partial<WriteRequest> & Pick<WriteRequest, 'returnValue'> {
  const { level, readLevel, again, owners, omitsSloppy, explain, variant } = asks;
  const sloppy = omitsSloppy ? undefined : asks.sloppy;
  const r = again === undefined ? readLevel : undefined;
  return { r, w: level, pw: owners, sloppy, explain, returnValue: variant === 'returnvalue' };
}

/** A request of which others have to know when they are drawn. */
interface Earlier {
  readonly atMs: number;
  readonly key: number;
  readonly ttlMs?: number | undefined;
}

/**
 * When the next request is sent, and for which key: at any time, or a moment after the last one, since only requests
 * that meet can disturb each other, or when a value that an earlier one has written is about to expire.
 */
export function drawMoment(
  dice: Dice,
  { haste }: Manners,
  earlier: readonly Earlier[],
  healMs: number,
  key: () => number,
): Pick<Earlier, 'atMs' | 'key'> {
  const last = earlier.at(-1);
  if (last !== undefined && dice.chance(haste))
    return { key: last.key, atMs: Math.min(healMs, last.atMs + dice.skewed(0, 6)) };
  const expiring = dice.chance(0.1) ? earlier.findLast(({ ttlMs = LONG_TTL_MS }) => ttlMs < healMs) : undefined;
  if (expiring?.ttlMs === undefined) return { key: key(), atMs: dice.next() * healMs };
  return { key: expiring.key, atMs: Math.min(healMs, expiring.atMs + expiring.ttlMs + dice.whole(-20, 60)) };
}
