/** The write of a piece of a collection, for HTTP clients. It is one internal command, so that it is atomic. */

import { isAbsoluteExpiry } from '../../../core/causality/timestamp.ts';
import { UNLIMITED } from '../../../core/cluster/bucket-properties.ts';
import { Dictionary } from '../../../features/collections/types/dictionary.ts';
import { List } from '../../../features/collections/types/list.ts';
import { withPiece } from '../../../features/collections/types/pieces.ts';
import { SortedSet } from '../../../features/collections/types/sorted-set.ts';
import { type Collection, NEVER, sizeOf } from '../../../features/collections/types/value.ts';
import { ANY_NUMBER, asType, COUNTS_AS_CHANGE, write } from '../commands/command.ts';
import { CommandError, SYNTAX } from '../commands/command-error.ts';
import { OK } from '../protocol/reply.ts';
import { hashOf } from './hash-expiry.ts';

/** `ADDPIECE REPLACE|ADD TTL TYPE MEMBER...`. The TTL is as in a write request, or empty to keep the expiry. */
export const ADDPIECE = write(4, ANY_NUMBER, (entry, { args: [mode, ttl = '', ...rest], nowMs }) => {
  const piece = pieceIn(rest);
  const before = mode === 'REPLACE' ? undefined : entry;
  const value = withPiece(asType(before, piece.type), piece, nowMs);
  const expiresMs = ttl === '' ? before?.expiresMs : expiryOf(Number(ttl), nowMs);
  const isGone = sizeOf(value) === 0 || (expiresMs ?? NEVER) <= nowMs;
  // It always counts as a change: without a receipt, a late duplicate could be applied.
  return [OK, isGone ? undefined : { value, expiresMs }, COUNTS_AS_CHANGE];
});

function expiryOf(ttlMs: number, nowMs: number): number {
  if (ttlMs === UNLIMITED) return NEVER;
  return isAbsoluteExpiry(ttlMs) ? ttlMs : Math.floor(nowMs) + ttlMs;
}

/** The type, and each member: with its score in a sorted set, and with its value and expiry in a hash. */
export function argumentsOf(piece: Collection): readonly string[] {
  switch (piece.type) {
    case 'list':
      return [piece.type, ...piece.items.slice()];
    case 'set':
      return [piece.type, ...piece.members.names()];
    case 'zset':
      return [piece.type, ...piece.scores.byMember.slice().flatMap(([name, score]) => [name, String(score)])];
    case 'hash': {
      const expiry = (name: string): string => String(piece.expiries?.get(name) ?? '');
      return [piece.type, ...piece.fields.slice().flatMap(([name, text]) => [name, text, expiry(name)])];
    }
  }
}

function pieceIn([type, ...args]: readonly string[]): Collection {
  const groupsOf = (size: number): readonly (readonly string[])[] =>
    Array.from({ length: args.length / size }, (_, index) => args.slice(index * size, (index + 1) * size));
  switch (type) {
    case 'list':
      return { type, items: List.of(args) };
    case 'set':
      return { type, members: Dictionary.ofNames(args) };
    case 'zset':
      return { type, scores: SortedSet.of(groupsOf(2).map(([name = '', score]) => [name, Number(score)])) };
    case 'hash': {
      const fields = groupsOf(3);
      const expiries = fields.flatMap(([name = '', , end]) => (end === '' ? [] : [[name, Number(end)] as const]));
      return hashOf(Dictionary.of(fields.map(([name = '', text = '']) => [name, text])), SortedSet.of(expiries));
    }
    default:
      throw new CommandError(SYNTAX);
  }
}
