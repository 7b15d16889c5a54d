/**
 * A *mark* says who has made the write with some dots, so that `undo` can tell whether a client has written a key.
 *
 * A dot without a mark is a client's change. Marks name the exceptions, and not the clients' writes: a mark can be lost
 * with a node's backlog, while its write spreads by hints and repair. `undo` then leaves a key, and says so. The other
 * way round, it would bring back what a client has removed.
 *
 * In an eventual bucket, the node that makes a dot marks it. In a linearizable one every owner does, from the receipts
 * that travel with each version. Whatever has a receipt there is a client's write.
 */
import type { Container } from '../../../core/causality/container.ts';
import { type Dot, sameDot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { acceptedIn, isAbsent } from '../../../core/reduction/linearizable.ts';
import type { PendingChange } from '../../../core/reduction/reconcile.ts';
import { isLinearizable } from '../../../core/versions/encoded-version.ts';
import type { Receipt } from '../../../core/versions/receipt.ts';
import type { ObjectChange } from '../../../platform/contracts/store-change.ts';
import { receiptLogOf } from '../../linearizable/paxos/linearizable-receipts.ts';

/**
 * - `upkeep`: no client has made it, or it was discarded. That includes expiries, purges, and versions proposed again.
 * - `delete`: a client has deleted the whole key. `change`: it has written or removed anything else.
 * - `undo`: the undo with this id has made it.
 */
export type Authorship = { readonly dots: readonly Dot[] } & (
  | { readonly cause: 'upkeep' | 'change' | 'delete' }
  | { readonly cause: 'undo'; readonly undo: string }
);

export type Cause = Authorship['cause'];
export type Mark = { readonly kind: 'mark' } & ObjectChange & Authorship;

/** The id of an undo has so many hex digits. */
export const UNDO_ID_DIGITS = 16;
/** An idempotency key has at most 64 bytes. */
const UUID_CHARS = 36;
const UNDO_KEY = new RegExp(`^undo-([0-9a-f]{${UNDO_ID_DIGITS}})-`);

/** The idempotency keys by which nodes recognise the writes of an undo. */
export const idempotencyKeyOfUndo = (undo: string, uuidOrHash: string): string =>
  `undo-${undo}-${uuidOrHash.slice(0, UUID_CHARS)}`;

/** A key that is derived from that of an undo's write must still name the undo. */
export const keepingUndo = (idempotencyKey: string, derived: string): string =>
  (UNDO_KEY.exec(idempotencyKey)?.[0] ?? '') + derived;

export function authorshipOfWrite(
  dots: readonly Dot[],
  idempotencyKey: string | undefined,
  isDelete: boolean,
): Authorship {
  const undo = idempotencyKey && UNDO_KEY.exec(idempotencyKey)?.[1];
  return undo ? { dots, cause: 'undo', undo } : { dots, cause: isDelete ? 'delete' : 'change' };
}

/** What an owner's change of a key does not show by its dots. */
export function authorshipsOfChange(
  before: Container,
  { stored, added, ownWrites }: PendingChange,
): readonly Authorship[] {
  const upkeep = ownWrites.map(({ dots }): Authorship => ({ dots, cause: 'upkeep' }));
  const version = linearizableIn(stored);
  return version === undefined ? upkeep : [...upkeep, ...ofVersion(linearizableIn(before), version, added)];
}

function ofVersion(before: Sibling | undefined, version: Sibling, added: readonly Dot[]): readonly Authorship[] {
  if (before !== undefined && sameDot(before.dot, version.dot)) return [];
  const [previous, last] = [lastReceiptOf(before), lastReceiptOf(version)];
  const found: Authorship[] = [];
  if (last === undefined || !sameDot(last.dot, version.dot)) found.push({ dots: [version.dot], cause: 'upkeep' });
  if (previous !== undefined && last !== undefined && sameDot(previous.dot, last.dot)) return found;
  // A version without receipts may also follow a tombstone that was chosen, and that the other owners have purged.
  if (previous !== undefined && (last === undefined ? !isAbsent(before) : last.timestamp < previous.timestamp))
    return [...found, { dots: [previous.dot], cause: 'upkeep' }];
  if (last === undefined) return found;
  const write = authorshipOfWrite([last.dot], last.idempotencyKey, isAbsent(version));
  return write.cause === 'change' && added.some((dot) => sameDot(dot, last.dot)) ? found : [...found, write];
}

function linearizableIn({ siblings }: Container): Sibling | undefined {
  const [first] = siblings;
  return first !== undefined && isLinearizable(first.version) ? acceptedIn(siblings) : undefined;
}

const lastReceiptOf = (version: Sibling | undefined): Receipt | undefined => receiptLogOf(version, 1).receipts[0];
