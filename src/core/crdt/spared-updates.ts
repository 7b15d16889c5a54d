/**
 * The updates whose expiry a delete leaves as it is, since its owner held them already (rule deletes-leave-expiry). From
 * folder format 11 on, they are the value of its tombstone.
 *
 * That value is a list with the last such dot of each actor. An actor's earlier updates precede the delete too, and what
 * follows the delete has a later dot, whatever the clocks say.
 */

import { ByteReader, ByteWriter, tryDecode } from '../bytes.ts';
import { type Dot, readDot, writeDot } from '../causality/dot.ts';
import { decodeVersion, encodeVersion } from '../versions/version.ts';

export function withSparedUpdates(tombstone: Uint8Array, updates: readonly Dot[]): Uint8Array {
  const last = new Map<Dot['actor'], Dot>();
  for (const dot of updates) if (dot.counter > (last.get(dot.actor)?.counter ?? 0)) last.set(dot.actor, dot);
  const out = new ByteWriter();
  for (const dot of last.values()) writeDot(out, dot);
  return encodeVersion({ ...decodeVersion(tombstone), value: out.copy() });
}

/** Returns a test of whether the tombstone spares an update. */
export function sparedBy(tombstone: Uint8Array): (update: Dot) => boolean {
  const last = lastDotsIn(tombstone);
  return ({ actor, counter }) => last.some((dot) => dot.actor === actor && counter <= dot.counter);
}

export const sparesUpdates = (tombstone: Uint8Array): boolean => lastDotsIn(tombstone).length > 0;

function lastDotsIn(tombstone: Uint8Array): readonly Dot[] {
  const read = (): readonly Dot[] => {
    const source = new ByteReader(decodeVersion(tombstone, 0).value);
    const dots: Dot[] = [];
    while (source.remaining > 0) dots.push(readDot(source));
    return dots;
  };
  return tryDecode(read) ?? [];
}
