/** A collection travels in *pieces*: small collections of the same type, which add up to it in their order. */
import { Dictionary } from './dictionary.ts';
import { List } from './list.ts';
import { SortedSet } from './sorted-set.ts';
import { type Collection, type Hash, sizeOf } from './value.ts';

const PIECE_MEMBERS = 1000;
/** A piece ends with the member that reaches this size. */
const PIECE_BYTES = 64 * 1024;
/** Members are read in small steps, because any of them may be large. */
const STEP_MEMBERS = 32;

/** The piece that begins with the member at position `from`, which must exist. Errors: MissingPages. */
export function pieceAt(value: Collection, from: number): Collection {
  const end = Math.min(sizeOf(value), from + PIECE_MEMBERS);
  const take = <T>(source: { slice(from: number, to: number): T[] }, bytesOf: (member: T) => number): T[] => {
    const members: T[] = [];
    let bytes = 0;
    for (let at = from; at < end; at += STEP_MEMBERS)
      for (const member of source.slice(at, Math.min(end, at + STEP_MEMBERS))) {
        members.push(member);
        bytes += bytesOf(member);
        if (bytes >= PIECE_BYTES) return members;
      }
    return members;
  };
  switch (value.type) {
    case 'list':
      return { type: 'list', items: List.of(take(value.items, (item) => item.length)) };
    case 'set':
      return { type: 'set', members: Dictionary.of(take(value.members, ([name]) => name.length)) };
    case 'zset':
      return { type: 'zset', scores: SortedSet.of(take(value.scores, ([name]) => name.length)) };
    case 'hash': {
      const entries = take(value.fields, ([name, text]) => name.length + text.length);
      const expiries = entries.flatMap(([name]) => {
        const expiresMs = value.expiries?.get(name);
        return expiresMs === undefined ? [] : [[name, expiresMs] as const];
      });
      return hashWith(Dictionary.of(entries), SortedSet.of(expiries));
    }
  }
}

/**
 * Appends the items of a list, and sets the members of any other collection. A field gets the expiry that it has in the
 * piece, or none; one that has expired by `nowMs` is removed. `before` must have the type of the piece. Errors:
 * MissingPages.
 */
export function withPiece(before: Collection | undefined, piece: Collection, nowMs: number): Collection {
  switch (piece.type) {
    case 'list': {
      const items = before?.type === 'list' ? before.items : List.EMPTY;
      return { type: 'list', items: items.pushed('last', piece.items.slice()) };
    }
    case 'set': {
      const members = before?.type === 'set' ? before.members : Dictionary.EMPTY;
      return { type: 'set', members: members.with(piece.members.slice()) };
    }
    case 'zset': {
      const scores = before?.type === 'zset' ? before.scores : SortedSet.EMPTY;
      return { type: 'zset', scores: scores.with(piece.scores.byMember.slice()) };
    }
    case 'hash':
      return withFields(before?.type === 'hash' ? before : undefined, piece, nowMs);
  }
}

function withFields(before: Hash | undefined, piece: Hash, nowMs: number): Hash {
  const { fields = Dictionary.EMPTY, expiries = SortedSet.EMPTY } = before ?? {};
  const changes = piece.fields.slice().map(([name, text]) => {
    const expiresMs = piece.expiries?.get(name);
    return expiresMs !== undefined && expiresMs <= nowMs ? { name } : { name, text, expiresMs };
  });
  return hashWith(
    fields.with(changes.map(({ name, text }) => [name, text])),
    expiries.with(changes.map(({ name, expiresMs }) => [name, expiresMs])),
  );
}

const hashWith = (fields: Dictionary, expiries: SortedSet): Hash =>
  expiries.size === 0 ? { type: 'hash', fields } : { type: 'hash', fields, expiries };

/** The expiry of the key itself. That of its stored value is earlier if all fields of a hash expire before. */
export function keyExpiryOf(value: Collection, storedMs: number | undefined): number | undefined {
  const expiresMs = (value.type === 'hash' ? value.keyExpiresMs : undefined) ?? storedMs;
  return Number.isFinite(expiresMs) ? expiresMs : undefined;
}
