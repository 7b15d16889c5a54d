/**
 * The `Causal-Context` token: a context, authenticated for one key of one cluster.
 *
 * `base64url( format, timestamp, dot set, facts, 16 bytes of MAC )`, at most 4,096 characters. The timestamp is not
 * below that of any write that the context covers (rule causal-timestamps). The facts are receipts (rule
 * idempotent-retries) and states of sums (rule crdt-counts-once), if there are any: the next write may be coordinated
 * by an owner that has yet to get them, or has later ones. The MAC is over all that comes before it, under the
 * cluster's secret, bound to bucket and key: a token of another key, or a damaged one, must not erase anything (rule
 * signed-contexts). A context over the limit is narrowed: receipts go first, then the oldest sums, exceptions that are
 * not siblings', and whole actors and floors from the oldest incarnation up. Covering less is always safe; it can only
 * leave siblings, and sums that have grown.
 */

import { ByteReader, ByteWriter, DecodeError, tryDecode } from '../bytes.ts';
import { type Actor, actorIncarnation, sameDot } from '../causality/dot.ts';
import { type DotSet, dotSetOf, hasDot, readDotSet, union, writeDotSet } from '../causality/dot-set.ts';
import { isAll } from '../causality/runs.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import { coverable, type MaybeVersion } from '../crdt/entries.ts';
import type { SumState } from '../crdt/sum-states.ts';
import { hasReceipt, receiptsOf } from '../idempotency/receipts.ts';
import type { ObjectKey } from '../ids.ts';
import { bisect } from '../lists.ts';
import { isCrdtEntry, isPlain } from '../versions/encoded-version.ts';
import type { EncodedReceipt } from '../versions/receipt.ts';
import { headWithReceipts, ownReceipt } from '../versions/version.ts';
import { type ContextFacts, NO_FACTS, readFacts, writeFacts } from './context-facts.ts';

/** The MAC of a token's body for one key: {@link TOKEN_MAC_BYTES} bytes, as one character each. */
export type TokenMac = (key: ObjectKey, body: Uint8Array) => string;

export const TOKEN_CHARACTERS_MAX = 4096;
export const TOKEN_MAC_BYTES = 16;
/** Reads and writes shorten a context with more gaps (rule short-contexts). Each takes 3 to 6 characters. */
export const GAPS_MAX = 16;

const FORMAT = 2;
/** Four characters carry three bytes. */
const BODY_BYTES_MAX = (TOKEN_CHARACTERS_MAX / 4) * 3 - TOKEN_MAC_BYTES;

/**
 * How many receipts a token carries. Each adds some 70 characters to every response. The coordinator of the next write
 * rarely lacks more writes than this, and then reads their receipts from the other owners.
 */
export const TOKEN_LATEST_RECEIPTS = 2;
/** The timestamp with the longest encoding. */
const TIMESTAMP_MAX = Number.MAX_SAFE_INTEGER as Timestamp;

const scratch = new ByteWriter();

/** Creates the token. If it grows too long, the dots of `siblings`, which were read with it, are dropped last. */
export function sealContext(
  key: ObjectKey,
  context: DotSet,
  latestKnown: Timestamp,
  siblings: readonly MaybeVersion[],
  macOf: TokenMac,
  facts = NO_FACTS,
): string {
  const covered = coverable(context, siblings);
  const { receipts, sums } = facts;
  // A receipt may be later than `latestKnown`, because a node's clock ignores timestamps that are far ahead of it.
  const timestamp = Math.max(latestKnown, receipts[0]?.timestamp ?? NO_TIMESTAMP) as Timestamp;
  encodeBody(covered, timestamp, { receipts: receiptsToCarry(receipts, siblings), sums });
  if (scratch.length > BODY_BYTES_MAX) encodeBody(covered, timestamp, { ...NO_FACTS, sums: fewerSums(covered, sums) });
  if (scratch.length > BODY_BYTES_MAX) encodeBody(narrow(covered, siblings), timestamp);
  const mac = macOf(key, scratch.view());
  for (let at = 0; at < TOKEN_MAC_BYTES; at++) scratch.u8(mac.charCodeAt(at));
  return scratch.base64url();
}

/**
 * The latest receipts, and that of each sibling. If a sibling was stored twice, the copy that was read may be deleted
 * before the next write. Only the receipt then shows that this write replaces the other copy.
 */
function receiptsToCarry(
  receipts: readonly EncodedReceipt[],
  siblings: readonly MaybeVersion[],
): readonly EncodedReceipt[] {
  if (siblings.length < 2) return receipts.slice(0, TOKEN_LATEST_RECEIPTS);
  const isOfSibling = ({ dot }: EncodedReceipt): boolean => siblings.some((one) => sameDot(one.dot, dot));
  return receipts.filter((receipt, place) => place < TOKEN_LATEST_RECEIPTS || isOfSibling(receipt));
}

/** The receipts of what was read, the latest first. A sibling's own is among them however old it is. */
export function visibleReceipts(siblings: readonly MaybeVersion[]): readonly EncodedReceipt[] {
  const values = siblings.filter(
    (one): one is Sibling => one.version !== undefined && !isPlain(one.version) && !isCrdtEntry(one.version),
  );
  if (values.length === 0) return NO_FACTS.receipts;
  const latest = receiptsOf(values);
  if (values.length === 1) return latest;
  const own = values.flatMap(({ dot, version }) => ownReceipt(headWithReceipts(version), dot) ?? []);
  return [...latest, ...own.filter((receipt) => !hasReceipt({ receipts: latest }, receipt))];
}

export interface OpenedContext extends ContextFacts {
  readonly context: DotSet;
  readonly timestamp: Timestamp;
}

/** Verifies and decodes a token. Undefined if this cluster did not create it for this key, or in another form. */
export function openContext(key: ObjectKey, token: string, macOf: TokenMac): OpenedContext | undefined {
  if (token.length > TOKEN_CHARACTERS_MAX || !/^[A-Za-z0-9_-]+$/.test(token)) return undefined;
  const bytes = Buffer.from(token, 'base64url');
  const body = bytes.subarray(0, -TOKEN_MAC_BYTES);
  if (body.length < 2 || bytes.toString('base64url') !== token) return undefined;
  if (!equalInConstantTime(macOf(key, body), bytes.toString('latin1', body.length))) return undefined;
  return tryDecode(() => decodeBody(body));
}

function encodeBody(context: DotSet, timestamp: Timestamp, facts = NO_FACTS): void {
  writeDotSet(scratch.reset().u8(FORMAT).varint(timestamp), context);
  if (facts.receipts.length + facts.sums.length > 0) writeFacts(scratch, facts);
}

function decodeBody(body: Uint8Array): OpenedContext {
  const source = new ByteReader(body);
  if (source.u8() !== FORMAT) throw new DecodeError('a token of another format');
  const timestamp = source.varint() as Timestamp;
  const context = readDotSet(source);
  const facts = source.remaining === 0 ? NO_FACTS : readFacts(source);
  source.end();
  return { context, timestamp, ...facts };
}

function fewerSums(context: DotSet, sums: readonly SumState[]): readonly SumState[] {
  const latest = sums.toSorted((a, b) => b.upTo - a.upTo);
  const some = (count: number) => latest.slice(0, count).sort((a, b) => a.actor - b.actor);
  return some(
    mostThatFit(sums.length, (count) => encodeBody(context, TIMESTAMP_MAX, { receipts: [], sums: some(count) })),
  );
}

function narrow(context: DotSet, siblings: readonly Pick<Sibling, 'dot'>[]): DotSet {
  const dots = siblings
    .map(({ dot }) => dot)
    .filter((dot) => hasDot(context, dot))
    .toSorted(newestIncarnationFirst);
  const bases = context.flatMap(({ actor, runs }) =>
    runs[0] === 1 || isAll(runs) ? [{ actor, runs: runs.slice(0, 2) }] : [],
  );
  const newest = bases.toSorted(newestIncarnationFirst);
  const kept = longestThatFits(dots.length, (count) => dotSetOf(dots.slice(0, count)));
  const newestBases = (count: number): DotSet => newest.slice(0, count).sort((a, b) => a.actor - b.actor);
  return longestThatFits(newest.length, (count) => union(kept, newestBases(count)));
}

function longestThatFits(max: number, setOf: (count: number) => DotSet): DotSet {
  return setOf(mostThatFit(max, (count) => encodeBody(setOf(count), TIMESTAMP_MAX)));
}

/** Binary search for the largest count that fits: a context of thousands of actors must not stall the node. */
function mostThatFit(max: number, encode: (count: number) => void): number {
  return bisect(max, (index) => {
    encode(index + 1);
    return scratch.length <= BODY_BYTES_MAX;
  });
}

function newestIncarnationFirst(a: { readonly actor: Actor }, b: { readonly actor: Actor }): number {
  return actorIncarnation(b.actor) - actorIncarnation(a.actor);
}

function equalInConstantTime(a: string, b: string): boolean {
  let difference = a.length ^ b.length;
  for (let i = 0; i < a.length; i++) difference |= a.charCodeAt(i) ^ b.charCodeAt(i);
  return difference === 0;
}
