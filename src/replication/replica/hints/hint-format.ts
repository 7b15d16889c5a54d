/** The format of the records of hints. */

import { ByteReader, ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { type HintedWrites, readHinted, writeHinted } from '../../../core/causality/hinted-writes.ts';
import {
  decodedObjectKey,
  type MemberNumber,
  memberNumber,
  type ObjectKey,
  type Partition,
  partition as partitionOf,
} from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';

/** A `required` hint counts towards a write quorum. An `optional` one does not, and is skipped if space is short. */
export type HintKind = 'required' | 'optional';

export interface HintHeader {
  readonly partition: Partition;
  /** In ms since 1970. */
  readonly createdMs: number;
  readonly kind: HintKind;
}

export interface HintRecord extends HintHeader {
  readonly writes: HintedWrites;
}

/** `hint/TARGET/OBJECT-KEY -> version u8 | flags u8 | createdMs varint | partition varint | the writes` */
export const HINTS = 'hint/';
const VERSION = 1;
const REQUIRED_FLAG = 1;

export const hintKey = (target: MemberNumber, key: ObjectKey): string => `${HINTS}${target}/${key}`;

export function parseHintKey(name: string): { readonly target: MemberNumber; readonly key: ObjectKey } {
  const end = name.indexOf('/', HINTS.length);
  return { target: memberNumber(Number(name.slice(HINTS.length, end))), key: decodedObjectKey(name.slice(end + 1)) };
}

/** `hint-delta/NUMBER/TARGET/OBJECT-KEY`, from 1 up: later changes of a large hint, in the same format. */
export const DELTAS = 'hint-delta/';

export const deltaKey = (hint: string, number: number): string => `${DELTAS}${number}/${hint.slice(HINTS.length)}`;

export function parseDeltaKey(name: string): { readonly hint: string; readonly number: number } {
  const end = name.indexOf('/', DELTAS.length);
  return { hint: HINTS + name.slice(end + 1), number: Number(name.slice(DELTAS.length, end)) };
}

const scratch = new ByteWriter();

/** Valid until the next call: copy what is kept. */
export function encodeHint({ partition, createdMs, kind, writes }: HintRecord): Uint8Array {
  const out = scratch.reset().u8(VERSION);
  out.u8(kind === 'required' ? REQUIRED_FLAG : 0).varint(Math.max(0, Math.round(createdMs)));
  writeHinted(out.varint(partition), writes);
  return out.view();
}

/** Versions are views into the bytes. Errors: DecodeError. */
export function decodeHint(bytes: Uint8Array): HintRecord {
  const source = new ByteReader(bytes);
  const header = readHeader(source);
  const writes = readHinted(source);
  source.end();
  return { ...header, writes };
}

/** Errors: DecodeError. */
export function readHeader(source: ByteReader): HintHeader {
  const version = source.u8();
  if (version !== VERSION) throw new DecodeError(`hint version ${version}`);
  const kind = (source.u8() & REQUIRED_FLAG) === 0 ? 'optional' : 'required';
  const createdMs = source.varint();
  return { kind, createdMs, partition: partitionOf(source.varint()) };
}

export const damagedHint = (): StoreError => new StoreError('storage-failed', 'a damaged hint');
