import { ByteReader, ByteWriter, DecodeError } from '../bytes.ts';
import { CRDT_TYPES, type CrdtType } from '../versions/version.ts';

/** A client's atomic change of a CRDT. Removals come first, so a member that is removed and added stays. */
export interface Operation {
  readonly type: CrdtType;
  readonly steps: readonly Step[];
}

/** An increment is applied only if the sum lies within these, inclusive. */
export interface CounterBounds {
  readonly min?: number | undefined;
  readonly max?: number | undefined;
}

/** `field` is empty outside maps. */
export type Step =
  | {
      readonly kind: 'remove';
      readonly field: string;
      /** Undefined: the whole field. */
      readonly member: string | undefined;
    }
  | { readonly kind: 'increment'; readonly field: string; readonly by: number }
  | { readonly kind: 'add'; readonly field: string; readonly member: string }
  | { readonly kind: 'assign'; readonly field: string; readonly json: string };

export const onlyRemoves = ({ steps }: Pick<Operation, 'steps'>): boolean =>
  steps.every(({ kind }) => kind === 'remove');

/** The operation with its numbers as JavaScript writes them: `19.9` for `19.90`. Releases before 0.10.0 parsed it so. */
export function withRoundedNumbers({ type, steps }: Operation): Operation {
  const round = (json: string): string => (json.startsWith('"') ? json : JSON.stringify(JSON.parse(json)));
  return { type, steps: steps.map((step) => (step.kind === 'assign' ? { ...step, json: round(step.json) } : step)) };
}

/** The index of a kind is its number in an encoded step. */
const KINDS = ['remove member', 'remove', 'increment', 'add', 'assign'] as const;

/** Encodes an operation to be sent to its coordinator. Equal operations have equal bytes. */
export function encodeOperation({ type, steps }: Operation): Uint8Array {
  const out = new ByteWriter().u8(CRDT_TYPES.indexOf(type)).varint(steps.length);
  for (const step of steps) {
    const kind = step.kind === 'remove' && step.member !== undefined ? 'remove member' : step.kind;
    out.u8(KINDS.indexOf(kind)).string(step.field);
    if (step.kind === 'increment') out.signed(step.by);
    else if (step.kind === 'assign') out.string(step.json);
    else if (step.member !== undefined) out.string(step.member);
  }
  return out.copy();
}

/** Errors: DecodeError. */
export function decodeOperation(bytes: Uint8Array): Operation {
  const source = new ByteReader(bytes);
  const type = CRDT_TYPES[source.u8()];
  const count = source.varint();
  if (type === undefined || count > source.remaining) throw new DecodeError('a malformed operation');
  const steps = Array.from({ length: count }, () => readStep(source));
  source.end();
  return { type, steps };
}

function readStep(source: ByteReader): Step {
  const kind = KINDS[source.u8()];
  const field = source.string();
  switch (kind) {
    case 'remove member':
      return { kind: 'remove', field, member: source.string() };
    case 'remove':
      return { kind, field, member: undefined };
    case 'increment':
      return { kind, field, by: source.signed() };
    case 'add':
      return { kind, field, member: source.string() };
    case 'assign':
      return { kind, field, json: source.string() };
    default:
      throw new DecodeError('a step of an unknown kind');
  }
}
