/** Reads and checks a JSON Merge Patch (RFC 7396) or a JSON Patch (RFC 6902), before anything is sent or changed. */

import {
  expectedJson,
  integerIn,
  type JsonNode,
  type Member,
  parseSpan,
  type Span,
  split,
  stringIn,
} from './json-nodes.ts';

/** The size limit of a patch, and of the value that it changes (rule bounded-patches). */
export const PATCH_BYTES_MAX = 64 * 1024;
/** For all values that one patch copies or tests. Each operation reads its own again. */
export const READ_BYTES_MAX = 2 * PATCH_BYTES_MAX;
/** Parsing this much takes up to half a millisecond. More is long work, which waits for the tick budget. */
export const PATCH_STEP_BYTES = 16 * 1024;
export const OPERATIONS_MAX = 100;
/** For the nesting of a patch, and for the segments of a path. */
export const LEVELS_MAX = 32;

/** Named as in batches and the client. The index of a format is its number in messages between nodes. */
export const PATCH_FORMATS = ['merge', 'patch'] as const;
export type PatchFormat = (typeof PATCH_FORMATS)[number];

/** A change of parts of a JSON value. It waits as text, since its parsed form can take ten times the memory. */
export interface Patch {
  readonly kind: 'patch';
  readonly format: PatchFormat;
  readonly text: string;
  /** About the most bytes that it can add to a value. */
  readonly growth: number;
}

/** The segments of a JSON Pointer (RFC 6901), without their escapes. */
export type Path = readonly string[];

export type PatchOperation = { readonly path: Path } & (
  | { readonly op: 'add' | 'replace' | 'test'; readonly value: JsonNode }
  | { readonly op: 'remove' }
  | { readonly op: 'move' | 'copy'; readonly from: Path }
  | { readonly op: 'increment'; readonly by: number; readonly min: number; readonly max: number }
);

/** Makes the error for a field such as `2.path`. The empty name stands for the whole patch. */
type Invalid = (field: string, reason: string) => Error;

/** The caller limits the size of the text. Errors: those that `invalid` makes. */
export function readPatch(format: PatchFormat, sent: string, invalid: Invalid): Patch {
  // Windows tools begin a text with a byte order mark. Other nodes get the patch without it.
  const text = sent.replace(/^\uFEFF/, '');
  const parsed = parsePatch(format, text, invalid);
  const mistake = Array.isArray(parsed) ? undefined : mistakeIn(parsed);
  if (mistake !== undefined) throw invalid('', mistake);
  return uncheckedPatch(format, text);
}

/** The string `"copy"`, however it is escaped. */
const COPY = /"(?:c|\\u0063)(?:o|\\u006[fF])(?:p|\\u0070)(?:y|\\u0079)"/;

/** For a patch that another node has read. It is parsed only when it is applied, which keeps to the tick budget. */
export function uncheckedPatch(format: PatchFormat, text: string): Patch {
  const mayCopy = format === 'patch' && COPY.test(text);
  return { kind: 'patch', format, text, growth: mayCopy ? PATCH_BYTES_MAX : text.length };
}

/** By RFC 7396, these merge patches would replace the whole value, which hardly any sender means. */
function mistakeIn(document: Span): string | undefined {
  if (document.type === 'object') return undefined;
  const items = split(document);
  // PHP encodes an empty map as a list, and Go a nil map as null.
  if (document.text === 'null' || (Array.isArray(items) && items.length === 0))
    return 'expected the fields to set, not [] or null: send {} to change no field, or use PUT to replace the value';
  if (Array.isArray(items) && items.every(resemblesOperation))
    return 'expected the fields to set, not a list of operations: send those as application/json-patch+json, or in a batch with the op patch';
  if (parseSpan(stringIn(document) ?? '')?.type === 'object')
    return 'expected the fields to set, not a string: the object was encoded twice, so encode it once';
  return undefined;
}

function resemblesOperation(item: JsonNode): boolean {
  const fields = split(item);
  return fields instanceof Map && fields.has('op') && fields.has('path');
}

/** Returns the document of a merge patch, or the operations. Errors: those that `invalid` makes. */
export function parsePatch(format: PatchFormat, text: string, invalid: Invalid): Span | PatchOperation[] {
  const document = parseSpan(text);
  if (document === undefined) throw invalid('', expectedJson(text));
  if (document.source.depth > LEVELS_MAX) throw invalid('', `expected at most ${LEVELS_MAX} levels`);
  if (format === 'merge') return document;
  const items = split(document);
  if (!Array.isArray(items) || items.length > OPERATIONS_MAX)
    throw invalid('', `expected a list of at most ${OPERATIONS_MAX} operations`);
  return items.map((item, at) =>
    readOperation(item, (field, reason) => invalid(field === '' ? `${at}` : `${at}.${field}`, reason)),
  );
}

/** As the standard requires, its operations ignore unknown fields. */
function readOperation(item: JsonNode, invalid: Invalid): PatchOperation {
  const fields = split(item);
  if (!(fields instanceof Map)) throw invalid('', 'expected an object');
  const op = stringIn(fields.get('op')?.value);
  const pathIn = (field: string): Path => readPath(stringIn(fields.get(field)?.value), (why) => invalid(field, why));
  switch (op) {
    case 'add':
    case 'replace':
    case 'test': {
      const [path, value] = [pathIn('path'), fields.get('value')?.value];
      if (value === undefined) throw invalid('value', 'expected a JSON value');
      return { op, path, value };
    }
    case 'remove': {
      const path = pathIn('path');
      if (path.length === 0) throw invalid('path', 'expected a part of the value: DELETE removes all of it');
      return { op, path };
    }
    case 'move':
    case 'copy': {
      const [path, from] = [pathIn('path'), pathIn('from')];
      if (op === 'move' && from.length < path.length && isPrefix(from, path))
        throw invalid('path', 'expected a path outside of the value that is moved');
      return { op, path, from };
    }
    case 'increment':
      return { op, path: pathIn('path'), ...readIncrement(fields, invalid) };
    default:
      throw invalid('op', 'expected add, remove, replace, move, copy, test or increment');
  }
}

export const isPrefix = (prefix: Path, path: Path): boolean => prefix.every((segment, at) => segment === path[at]);

const INCREMENT_FIELDS = ['op', 'path', 'value', 'min', 'max'];

/** An unknown field is refused here, since a mistyped bound would let the number pass it. */
function readIncrement(fields: ReadonlyMap<string, Member>, invalid: Invalid) {
  for (const name of fields.keys())
    if (!INCREMENT_FIELDS.includes(name))
      throw invalid(name, `there is no such field: expected ${INCREMENT_FIELDS.join(', ')}`);
  const integerOf = (field: string, absent?: number): number => {
    const integer = fields.has(field) ? integerIn(fields.get(field)?.value) : absent;
    if (integer === undefined) throw invalid(field, 'expected a safe integer in plain digits');
    return integer;
  };
  const [min, max] = [integerOf('min', Number.MIN_SAFE_INTEGER), integerOf('max', Number.MAX_SAFE_INTEGER)];
  if (min > max) throw invalid('max', 'expected no less than min');
  return { by: integerOf('value'), min, max };
}

function readPath(pointer: string | undefined, invalid: (reason: string) => Error): Path {
  if (pointer === undefined || /^[^/]|~(?![01])/.test(pointer))
    throw invalid('expected a JSON Pointer such as "/items/0", with ~0 for ~ and ~1 for / in names');
  const segments = pointer.split('/').slice(1);
  if (segments.length > LEVELS_MAX) throw invalid(`expected at most ${LEVELS_MAX} levels`);
  return segments.map((segment) => segment.replaceAll('~1', '/').replaceAll('~0', '~'));
}
