import type { ByteReader, ByteWriter } from '../bytes.ts';
import { DecodeError } from '../bytes.ts';
import type { LogIndex, MemberNumber } from '../ids.ts';
import { invariant } from '../invariant.ts';

/**
 * One incarnation of one member, as the author of writes: `member * 2^32 + incarnation`.
 *
 * The metadata group numbers a member's incarnations (`../cluster/incarnations.ts`). No two share an actor, and of two
 * actors of a member the larger is the newer. Limits: member 1..2^20-1, incarnation 1..2^32-1.
 */
export type Actor = number & { readonly __actor: unique symbol };

/** The name of one write. Each actor counts its writes to each partition from 1. */
export interface Dot {
  readonly actor: Actor;
  readonly counter: number;
}

export const INCARNATIONS = 2 ** 32;
const MEMBERS = 2 ** 20;

export function actorOf(member: MemberNumber, incarnation: LogIndex): Actor {
  invariant(
    member > 0 && member < MEMBERS && incarnation > 0 && incarnation < INCARNATIONS,
    `an actor of member ${member}, grant ${incarnation}`,
  );
  return (member * INCARNATIONS + incarnation) as Actor;
}

/** Skips the range checks, for numbers that {@link writeDot} has written. */
export const dotOf = (member: number, incarnation: number, counter: number): Dot => ({
  actor: (member * INCARNATIONS + incarnation) as Actor,
  counter,
});

export const actorMember = (actor: Actor): MemberNumber => Math.floor(actor / INCARNATIONS) as MemberNumber;
export const actorIncarnation = (actor: Actor): LogIndex => (actor >>> 0) as LogIndex;

/** The lower bound of the member's actors, above those of all members before it. */
export const firstActor = (actor: Actor): Actor => (Math.floor(actor / INCARNATIONS) * INCARNATIONS) as Actor;

export const sameMember = (a: Actor, b: Actor): boolean =>
  Math.floor(a / INCARNATIONS) === Math.floor(b / INCARNATIONS);

/** By actor, then counter: the order of siblings and dot sets, so that equal ones have equal bytes. */
export function compareDots(a: Dot, b: Dot): number {
  return a.actor - b.actor || a.counter - b.counter;
}

export function sameDot(a: Dot, b: Dot): boolean {
  return a.actor === b.actor && a.counter === b.counter;
}

/** The text that clients see: `member.incarnation.counter`. */
export function formatDot(dot: Dot): string {
  return `${actorMember(dot.actor)}.${actorIncarnation(dot.actor)}.${dot.counter}`;
}

const DOT_TEXT = /^([1-9]\d{0,6})\.([1-9]\d{0,9})\.([1-9]\d{0,15})$/;

/** Undefined if the text is malformed. */
export function parseDot(text: string): Dot | undefined {
  const parts = DOT_TEXT.exec(text);
  if (parts === null) return undefined;
  const [member, incarnation, counter] = [Number(parts[1]), Number(parts[2]), Number(parts[3])];
  if (member >= MEMBERS || incarnation >= INCARNATIONS || counter > Number.MAX_SAFE_INTEGER) return undefined;
  return { actor: (member * INCARNATIONS + incarnation) as Actor, counter };
}

export function writeActor(out: ByteWriter, actor: Actor): void {
  out.varint(actorMember(actor)).varint(actorIncarnation(actor));
}

export function readActor(source: ByteReader): Actor {
  const member = source.varint();
  const incarnation = source.varint();
  if (member === 0 || member >= MEMBERS || incarnation === 0 || incarnation >= INCARNATIONS)
    throw new DecodeError('an actor out of range');
  return (member * INCARNATIONS + incarnation) as Actor;
}

export function writeDot(out: ByteWriter, dot: Dot): void {
  writeActor(out, dot.actor);
  out.varint(dot.counter);
}

export function readDot(source: ByteReader): Dot {
  const actor = readActor(source);
  const counter = source.varint();
  if (counter === 0) throw new DecodeError('a dot counts from 1');
  return { actor, counter };
}
