import { isDate } from 'node:util/types';
import type { CountLevel, QuorumLevel } from '../../core/quorum/quorum-spec.ts';
import { nearestWord } from '../../core/text/nearest-word.ts';
import { httpDate } from '../../platform/encoding/date-text.ts';
import { badOption, type ClientError } from '../client-error.ts';
import { checkDegrade, type DegradeOptions } from '../degrade/degrade-options.ts';
import type { MissingResult, PostResult, ReadResult, Sibling } from '../values/results.ts';

export interface ClientOptions {
  /** The timeout of calls without `timeoutMs`, including all attempts. Default 65 s: longer than any server takes. */
  readonly deadlineMs?: number | undefined;
  /**
   * Sends each request directly to an owner of its key. For a long-running process that reaches all members at their
   * addresses in `/v1/cluster`, without a proxy. With `local_quorum`, it asks owners in the zone of the first URL.
   * Default false.
   *
   * `checked`: first checks each member's address, and uses the given nodes where that fails.
   */
  readonly ringAware?: boolean | 'checked' | undefined;
  /**
   * By default, the gets, puts and deletes of one event-loop tick share requests. False: each call has its own.
   *
   * True: they form batches of up to 1000, with changes of sets and maps. Calls for one key then keep their order, with
   * a few exceptions (docs/reference/client-behaviour.md). A waiting call fails unsent once no earlier call of its key
   * has ended for its `timeoutMs`, or at `deadlineMs`.
   */
  readonly batch?: boolean | undefined;
  /**
   * Also asks a second node if the first is slow, and then avoids the slow one. Default true. False: the client leaves
   * a node only if it fails or hangs.
   */
  readonly hedge?: boolean | undefined;
  /**
   * Retries a `put`, `delete` or `touch` whose outcome is unknown. Each put and delete gets an idempotency key, which
   * costs a read in `lww` buckets. Default false: only those with a condition or an `idempotencyKey` are retried.
   */
  readonly retryWrites?: boolean | undefined;
  /** For a secured cluster: what `quorate token add` prints. */
  readonly token?: string | undefined;
  /** The trusted certificate authorities, as PEM: what `quorate ca` prints. Default: those that Node trusts. */
  readonly ca?: string | Uint8Array | undefined;
}

export interface SignalOption {
  /** Aborts the call with the error `aborted`. For a write, check its `outcome`. */
  readonly signal?: AbortSignal | undefined;
}

/** The options of `apply`. */
export interface ApplyOptions extends SignalOption {
  /** Begin even if the plan warns of a `quorum-loss`. */
  readonly acceptQuorumLoss?: boolean | undefined;
}

export interface CallOptions extends SignalOption {
  /** The server's timeout, 1..60 000. Default: the server's own. */
  readonly timeoutMs?: number | undefined;
  /** Whether fallbacks may replace unreachable owners. Default: the bucket's, then the cluster's, then false. */
  readonly sloppy?: boolean | undefined;
}

export interface ReadOptions extends CallOptions, DegradeOptions {
  /** How many replicas must respond. `put` and `delete` ignore it: their option is `writeR`. */
  readonly r?: QuorumLevel | undefined;
  readonly pr?: QuorumLevel | undefined;
  /** Only the sibling with this dot. */
  readonly dot?: string | undefined;
}

export interface DeleteOptions extends CallOptions, DegradeOptions {
  /**
   * The quorum of the read by which a write without a `context` finds what to replace. With a number or `one`, the
   * client adds no idempotency key, and does not retry.
   */
  readonly writeR?: QuorumLevel | undefined;
  readonly w?: QuorumLevel | undefined;
  readonly pw?: QuorumLevel | undefined;
  /**
   * The `context` of an earlier result: the write replaces exactly the values that it covers. In a linearizable bucket,
   * it fails with `precondition-failed` if the key has changed since.
   */
  readonly context?: string | undefined;
  /**
   * The `etag` of an earlier result, for compare-and-set: the write fails with `precondition-failed` if that value has
   * been replaced. Only in linearizable buckets.
   */
  readonly ifMatch?: string | undefined;
  /** At most 64 bytes. A retry with the same key is not applied twice. */
  readonly idempotencyKey?: string | undefined;
}

export interface PutOptions extends DeleteOptions {
  /** Fails with `precondition-failed` if there is a value. Only in linearizable buckets. */
  readonly ifAbsent?: boolean | undefined;
  /** Default `application/json` for `{ json }`, otherwise `application/octet-stream`. */
  readonly contentType?: string | undefined;
  /** Names must be in lower case. */
  readonly meta?: Readonly<Record<string, string>> | undefined;
  /** Time to live: `30s`, `15m`, `12h`, `30d`. Default: the bucket's. Without that, a counter, set or map keeps its expiry. */
  readonly ttl?: string | undefined;
  /**
   * Instead of `ttl`: a `Date`, the `expires` of an earlier result, or `never`. A text is ignored in a result that is
   * passed as options.
   */
  readonly expires?: Date | string | undefined;
}

export interface KeepTtlOption {
  /**
   * An existing value keeps its expiry: `ttl` and `expires` apply only to a new one. Only for counters in linearizable
   * buckets. Default false: each increment sets the expiry.
   */
  readonly keepTtl?: boolean | undefined;
}

export interface PostOptions extends PutOptions {
  /** What the new key is to begin with, such as the partition key `room-7/`. */
  readonly prefix?: string | undefined;
}

/**
 * Ignores the expiry of a result that is passed as options: such programs rely on the bucket's `ttl`. No result has a
 * `Date`. Errors: {@link ClientError} `bad-parameter`.
 */
export function expiryIn(options: Pick<PutOptions, 'expires'>): string | undefined {
  const { expires } = options;
  if (!isDate(expires)) return 'lastModified' in options || hasKeptExpiry(options) ? undefined : expires;
  if (Number.isNaN(expires.getTime())) throw badOption('expires: expected a valid Date, not an Invalid Date');
  return expires.toISOString();
}

/** Whether `expires` is that of the result for an emptied set or map, and not one that a program has added to it. */
const hasKeptExpiry = ({
  kind,
  expires,
  expiresMs,
}: Pick<PutOptions, 'expires'> & Partial<Omit<MissingResult, 'expires'>>): boolean =>
  kind === 'missing' && expiresMs !== undefined && expires === httpDate(expiresMs);

/** Without `ttl` and `expires`, the bucket's `ttl` applies. */
export interface TouchOptions
  extends Omit<DeleteOptions, 'context' | 'idempotencyKey' | 'writeR'>,
    Pick<PutOptions, 'ttl'> {
  /** Instead of `ttl`: a `Date`, a time as text, or `never`. */
  readonly expires?: Date | string | undefined;
  /** The quorum of its read, in ordinary buckets. */
  readonly r?: QuorumLevel | undefined;
}

/** Without `ttl` and `expires`, the value keeps its expiry. */
export interface PatchOptions
  extends Omit<PutOptions, 'contentType' | 'meta' | 'ifAbsent' | 'writeR' | 'degrade' | 'onDegraded'> {}

/** The options of the read and the write of an update. */
export interface UpdateOptions
  extends Omit<ReadOptions, 'dot'>,
    Omit<PutOptions, 'context' | 'idempotencyKey' | 'ifMatch' | 'ifAbsent' | 'writeR'> {
  /**
   * True: keeps the expiry, unless `ttl` or `expires` is set; of siblings, the latest. False: like a put, the update
   * replaces the expiry and all metadata, to which `meta` otherwise only adds. Without `keep`, `ttl` and `expires`, the
   * bucket's `ttl` applies. If it has none, the update of a value that expires fails.
   */
  readonly keep?: boolean | undefined;
  /** The maximum number of attempts. Default: 10, and in a linearizable bucket as many more as begin within 30 s. */
  readonly attempts?: number | undefined;
}

/** The options of all items of a batch. */
export interface BatchOptions extends CallOptions {
  /** The quorum of the gets. A write has its own option, `writeR`. */
  readonly r?: QuorumLevel | undefined;
  readonly pr?: QuorumLevel | undefined;
  readonly w?: QuorumLevel | undefined;
  readonly pw?: QuorumLevel | undefined;
  /** The time to live of puts without one. */
  readonly ttl?: string | undefined;
}

/** The options of `getTogether`. */
export interface GetTogetherOptions extends Omit<CallOptions, 'sloppy'> {}

/** The options of `transact`. */
export interface TransactionOptions extends GetTogetherOptions {
  /**
   * At most 64 bytes. A call with the same key and the same items within 10 minutes gets the first results, and is not
   * applied again. Default: a new one, which covers the client's own retries.
   */
  readonly idempotencyKey?: string | undefined;
}

/** Selects keys of a bucket, in byte order of their UTF-8. */
export interface KeysOptions extends Pick<CallOptions, 'timeoutMs' | 'signal'> {
  readonly prefix?: string | undefined;
  /** The first key, inclusive. It need not exist. */
  readonly start?: string | undefined;
  /** The end of the range, exclusive. */
  readonly end?: string | undefined;
  /** The same keys, from the highest to the lowest. `start` is still the lower bound. */
  readonly reverse?: boolean | undefined;
  /**
   * How many owners of each partition must respond. Default: the bucket's `r`, or a majority if it is linearizable.
   * With the bucket's `sloppy`, one can be enough.
   */
  readonly r?: CountLevel | undefined;
  /** Continues although keys may be missing, instead of throwing `incomplete`. */
  readonly partial?: boolean | undefined;
}

/** The options of one page. */
export interface ListOptions extends Omit<KeysOptions, 'partial'> {
  /** 1..1000, default 1000. */
  readonly limit?: number | undefined;
  /** The cursor of the page before. */
  readonly cursor?: string | undefined;
  /** Also return the values. */
  readonly values?: boolean | undefined;
  /** Only the keys of this partition, of those that `ring` names. */
  readonly partition?: number | undefined;
}

export type ScanOptions = Omit<ListOptions, 'limit' | 'cursor' | 'partition' | 'reverse' | 'signal'>;

/** The options of `deletePrefix`. */
export interface DeletePrefixOptions extends Pick<BatchOptions, 'w' | 'pw' | 'sloppy' | 'signal'> {
  /** How many owners list the keys, and are read by each delete. Default: a majority, whatever the bucket's `r`. */
  readonly r?: QuorumLevel | undefined;
}

/** The options of `changes`. */
export interface ChangesOptions extends SignalOption {
  readonly prefix?: string | undefined;
  /** `now` (default), `beginning` for all present keys first, or the cursor of an earlier event. */
  readonly since?: string | undefined;
  /** False: keys and contexts only. */
  readonly values?: boolean | undefined;
}

/** Lists the fields of a type. It does not compile if one is missing, so a new option cannot be rejected as unknown. */
export function namesOf<Type>() {
  return <const Names extends readonly (FieldsOf<Type> & string)[]>(
    ...names: Names & ([FieldsOf<Type>] extends [Names[number]] ? unknown : never)
  ): readonly string[] => names;
}

const RANGE = ['prefix', 'start', 'end'] as const;
const EVERY_CALL = ['timeoutMs', 'sloppy', 'signal'] as const;
const DEGRADE = ['degrade', 'onDegraded'] as const;
const OF_WRITE = ['w', 'pw', 'contentType', 'meta', 'ttl', 'expires', ...DEGRADE] as const;

export const OPTIONS = {
  client: namesOf<ClientOptions>()('deadlineMs', 'ringAware', 'batch', 'hedge', 'retryWrites', 'token', 'ca'),
  read: namesOf<ReadOptions>()('r', 'pr', 'dot', ...DEGRADE, ...EVERY_CALL),
  write: namesOf<PutOptions>()(
    ...OF_WRITE,
    'context',
    'idempotencyKey',
    'ifMatch',
    'ifAbsent',
    'writeR',
    ...EVERY_CALL,
  ),
  patch: namesOf<PatchOptions>()('w', 'pw', 'ttl', 'expires', 'context', 'idempotencyKey', 'ifMatch', ...EVERY_CALL),
  update: namesOf<UpdateOptions>()('r', 'pr', ...OF_WRITE, 'keep', 'attempts', ...EVERY_CALL),
  batch: namesOf<BatchOptions>()('r', 'pr', 'w', 'pw', 'ttl', ...EVERY_CALL),
  transaction: namesOf<TransactionOptions>()('idempotencyKey', 'timeoutMs', 'signal'),
  getTogether: namesOf<GetTogetherOptions>()('timeoutMs', 'signal'),
  touch: namesOf<TouchOptions>()('ttl', 'expires', 'r', 'w', 'pw', 'ifMatch', ...DEGRADE, ...EVERY_CALL),
  keys: namesOf<KeysOptions>()(...RANGE, 'reverse', 'r', 'timeoutMs', 'partial', 'signal'),
  list: namesOf<ListOptions>()(
    ...RANGE,
    'reverse',
    'r',
    'limit',
    'cursor',
    'values',
    'partition',
    'timeoutMs',
    'signal',
  ),
  scan: namesOf<ScanOptions>()(...RANGE, 'r', 'values', 'timeoutMs'),
  deletePrefix: namesOf<DeletePrefixOptions>()('r', 'w', 'pw', 'sloppy', 'signal'),
  changes: namesOf<ChangesOptions>()('prefix', 'since', 'values', 'signal'),
  signal: ['signal'],
};

export type OptionsKind = keyof typeof OPTIONS;

/** A result may be passed as the options of the next call, which uses the fields that it knows. */
export const RESULT_FIELDS = namesOf<
  Record<Exclude<FieldsOf<ReadResult | PostResult | Sibling>, 'text' | 'json'> | 'sum', true>
>()(
  'kind',
  'context',
  'etag',
  'fence',
  'facts',
  'siblings',
  'key',
  'dot',
  'value',
  'contentType',
  'meta',
  'lastModified',
  'expires',
  'expiresMs',
  'type',
  'operation',
  'tooLarge',
  'sum',
);

/** Each call on keys accepts those of the others, since programs pass the same options to reads and writes. */
const SHARED = [...OPTIONS.read, ...OPTIONS.write, ...OPTIONS.update, ...RESULT_FIELDS];

type FieldsOf<Union> = Union extends unknown ? keyof Union : never;

/** Timers support less than 2^31 ms: a longer one fires immediately. */
const MS_MAX = 2_000_000_000;

/** Errors: {@link ClientError} `bad-parameter` for an unknown option, and for an invalid time or signal. */
export function checkOptions(options: object, kind: OptionsKind, more?: readonly string[]): void {
  rejectUnknown(options, more ? [...more, ...OPTIONS[kind]] : OPTIONS[kind], isCallOnKeys(kind) ? SHARED : []);
  const { deadlineMs, timeoutMs, signal, hedge, retryWrites, keep, attempts }: ClientOptions & UpdateOptions = options;
  checkDuration('deadlineMs', deadlineMs);
  checkDuration('timeoutMs', timeoutMs);
  checkBoolean('hedge', hedge);
  checkBoolean('retryWrites', retryWrites);
  checkBoolean('keep', keep);
  if (attempts !== undefined && !(Number.isInteger(attempts) && attempts >= 1))
    throw badOption(`attempts: expected a whole number from 1 up, not ${String(attempts)}`);
  if (signal !== undefined && !(signal instanceof AbortSignal))
    throw badOption(`signal: expected an AbortSignal, not ${String(signal)}`);
}

/**
 * The conditions that each kind of call cannot honour, and why. A read accepts a context and an idempotency key, since it
 * replaces nothing, however often it is sent.
 */
const UNSUPPORTED = {
  read: [['ifMatch', 'ifAbsent'], 'a read has no condition'],
  write: [['dot'], 'a write cannot select one sibling'],
  patch: [['ifAbsent', 'contentType', 'meta', 'dot'], 'a patch changes only the JSON of an existing value'],
  update: [
    ['context', 'ifMatch', 'ifAbsent', 'idempotencyKey', 'dot', 'writeR'],
    'update sets its own for each attempt: use patch to apply a change once, or put with a condition',
  ],
  batch: [
    ['context', 'ifMatch', 'ifAbsent', 'idempotencyKey', 'dot', 'writeR', 'degrade'],
    'it cannot apply to all items of a batch',
  ],
} as const;

export const isCallOnKeys = (kind: OptionsKind): kind is keyof typeof UNSUPPORTED => kind in UNSUPPORTED;

/** Errors: {@link ClientError} `bad-parameter` for a condition that would otherwise have no effect. */
export function checkConditions(options: object, kind: keyof typeof UNSUPPORTED): void {
  const given: PutOptions & ReadOptions & UpdateOptions & KeepTtlOption & Pick<PostResult, 'etag'> = options;
  const { ifMatch, ifAbsent, etag, context } = given;
  // A program may pass a whole result as options, for its content type and metadata. Its other fields are no mistake.
  const isResult = 'facts' in options || 'lastModified' in options;
  const [names, reason] = UNSUPPORTED[kind];
  for (const name of names)
    if (given[name] && !(isResult && RESULT_FIELDS.includes(name)))
      throw badOption(`${name}: expected none, since ${reason}`);
  if (kind === 'patch' && given.degrade) throw badOption('degrade: expected none, since a patch needs a majority');
  checkDegrade(given);
  if (kind === 'read') return;
  checkBoolean('keepTtl', given.keepTtl);
  checkMetaNames(given.meta ?? {});
  if (given.keep && kind !== 'update') throw badOption('keep: expected none, since only update reads what it replaces');
  // This is usually the `etag` of a missing value. Without its precondition the write would replace anything.
  if ('ifMatch' in options && typeof ifMatch !== 'string')
    throw badOption(`ifMatch: expected an ETag, not ${String(ifMatch)}`);
  if (typeof (ifAbsent ?? false) !== 'boolean')
    throw badOption(`ifAbsent: expected true or false, not a ${typeof ifAbsent}`);
  if (etag && !ifMatch && !context && !isResult) throw badOption('etag: expected it as ifMatch');
}

export function rejectUnknown(options: object, known: readonly string[], ignored: readonly string[]): void {
  if (typeof options !== 'object' || options === null) throw badOption(`expected an object, not ${String(options)}`);
  for (const name of Object.keys(options)) {
    if (known.includes(name) || ignored.includes(name)) continue;
    if ((options as Readonly<Record<string, unknown>>)[name] === undefined) continue;
    // The nearest word to `ifNoneMatch` is `ifMatch`, which means the opposite.
    const guess = /^if.?no/i.test(name) ? known.find((one) => one === 'ifAbsent') : nearestWord(name, known);
    const advice = guess === undefined ? `expected ${known.join(', ')}` : `did you mean "${guess}"?`;
    throw badOption(`there is no option "${name}": ${advice}`);
  }
}

function checkMetaNames(meta: object): void {
  const name = Object.keys(meta).find((one) => /[A-Z]/.test(one));
  if (name !== undefined)
    throw badOption(`meta.${name}: expected a name in lower case, since it would be read as ${name.toLowerCase()}`);
}

function checkBoolean(name: string, value: unknown): void {
  if (value !== undefined && typeof value !== 'boolean')
    throw badOption(`${name}: expected true or false, not ${String(value)}`);
}

function checkDuration(name: string, ms: number | undefined): void {
  if (ms === undefined || (Number.isInteger(ms) && ms >= 1 && ms <= MS_MAX)) return;
  throw badOption(`${name}: expected whole milliseconds from 1 to ${MS_MAX}, not ${String(ms)}`);
}
