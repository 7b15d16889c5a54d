/** Parses operations as clients send them, in JSON or MessagePack. {@link ./operation.ts} has the internal form. */

import { isWellFormed } from '../bytes.ts';
import { KEY_BYTES_MAX } from '../ids.ts';
import { ExactNumber, isJsonObject, rounded, stringifyExact } from '../text/exact-json.ts';
import type { CounterBounds, Step } from './operation.ts';

export type Fields = Readonly<Record<string, unknown>>;

export type Fail = (path: string, reason: string) => Error;

/** Returns the steps, removals first. `field`: the map field that they change. Throws what `fail` returns. */
export type ParseSteps = (input: unknown, fail: Fail, field?: string) => readonly Step[];

/** The maximum nesting of a value in a map: each level takes some of the reader's stack. */
export const JSON_LEVELS_MAX = 100;

const incrementSteps = ({ increment }: Fields, fail: Fail, field: string): readonly Step[] => [
  { kind: 'increment', field, by: integerIn(increment, 'increment', fail) },
];

/** Accepts the fields of {@link boundsIn}. */
export const counterSteps = operation('a number', ['increment', 'min', 'max'], incrementSteps);
const counterFieldSteps = operation('a number', ['increment'], incrementSteps);

/** Undefined if the operation has none. Throws what `fail` returns. */
export function boundsIn(input: unknown, fail: Fail): CounterBounds | undefined {
  if (!isJsonObject(input) || (input.min === undefined && input.max === undefined)) return undefined;
  const [min, max] = ['min', 'max'].map((name) =>
    input[name] === undefined ? undefined : integerIn(input[name], name, fail),
  );
  if (min !== undefined && max !== undefined && min > max) throw fail('max', `expected at least min, which is ${min}`);
  return { min, max };
}

function integerIn(input: unknown, name: string, fail: Fail): number {
  const number = rounded(input);
  const losesDigits = input instanceof ExactNumber && input.isTooLong;
  if (typeof number === 'number' && Number.isSafeInteger(number) && !losesDigits) return number;
  throw fail(name, 'expected a whole number, at most 2^53-1 either way');
}

export const setSteps = operation('members', ['add', 'remove'], ({ add, remove }, fail, field) => {
  const added = new Set(textsIn(add, 'add', fail));
  const removed = new Set(textsIn(remove, 'remove', fail));
  return [
    ...[...removed].map((member): Step => ({ kind: 'remove', field, member })),
    ...[...added].map((member): Step => ({ kind: 'add', field, member })),
  ];
});

export const mapSteps = operation('fields', ['update', 'remove'], ({ update = {}, remove }, fail) => {
  if (!isJsonObject(update)) throw fail('update', 'expected an object');
  const changes = Object.entries(update).flatMap(([name, value]) =>
    fieldSteps(value, (path, reason) => fail(`update.${name}${path && `.${path}`}`, reason), name),
  );
  return [
    ...textsIn(remove, 'remove', fail).map((name): Step => ({ kind: 'remove', field: name, member: undefined })),
    ...changes.filter(({ kind }) => kind === 'remove'),
    ...changes.filter(({ kind }) => kind !== 'remove'),
  ];
});

const registerSteps = operation('a value', ['assign'], ({ assign }, fail, field) => {
  if (isJson(assign, JSON_LEVELS_MAX)) return [{ kind: 'assign', field, json: stringifyExact(assign) }];
  throw fail('assign', `expected JSON of at most ${JSON_LEVELS_MAX} levels, with finite numbers`);
});

/** An object must be an operation. Otherwise a mistyped one would be stored as a value. */
const fieldSteps: ParseSteps = (input, fail, field = '') => {
  const problem = textProblem(field);
  if (problem !== undefined) throw fail('', `the name: ${problem}`);
  if (!isJsonObject(input)) return registerSteps({ assign: input }, (_, reason) => fail('', reason), field);
  if ('assign' in input) return registerSteps(input, fail, field);
  if ('increment' in input) return counterFieldSteps(input, fail, field);
  if ('add' in input || 'remove' in input) return setSteps(input, fail, field);
  const forms = 'list, true, false, null, {"assign":...}, {"increment":...} or {"add":[...],"remove":[...]}';
  throw fail('', `expected a text, number, ${forms}`);
};

/** Parses an object that has only the `known` fields. `what` they hold is for the error if it has none of them. */
function operation(
  what: string,
  known: readonly string[],
  read: (fields: Fields, fail: Fail, field: string) => readonly Step[],
): ParseSteps {
  return (input, fail, field = '') => {
    const found = input === null ? 'null' : Array.isArray(input) ? 'array' : typeof rounded(input);
    if (!isJsonObject(input)) throw fail('', `Invalid input: expected object, received ${found}`);
    const steps = read(input, fail, field);
    for (const name in input)
      if (!known.includes(name)) throw fail(name, `there is no such field: expected ${known.join(', ')}`);
    if (known.every((name) => input[name] === undefined))
      throw fail('', `expected ${what} to \`${known.join('` or `')}\``);
    return steps;
  };
}

/** Stops at the first invalid text: a list of 1 MiB may have 500,000. */
function textsIn(input: unknown, name: string, fail: Fail): readonly string[] {
  if (input === undefined) return [];
  if (!Array.isArray(input)) throw fail(name, 'expected a list of texts');
  for (const [at, one] of input.entries()) {
    const problem = textProblem(one);
    if (problem !== undefined) throw fail(`${name}.${at}`, problem);
  }
  return input;
}

/** Why the text cannot be a member or the name of a field. Undefined if it can. */
function textProblem(input: unknown): string | undefined {
  if (typeof input !== 'string') return 'expected text';
  if (!isWellFormed(input)) return 'a lone surrogate is not valid UTF-8';
  return Buffer.byteLength(input) > KEY_BYTES_MAX ? `expected at most ${KEY_BYTES_MAX} bytes` : undefined;
}

/** MessagePack also brings bytes and infinite numbers. */
function isJson(input: unknown, levels: number): boolean {
  const number = rounded(input);
  if (typeof number === 'number') return Number.isFinite(number);
  if (typeof input !== 'object' || input === null) return input !== undefined;
  if (levels === 0 || input instanceof Uint8Array) return false;
  return Object.values(input).every((one) => isJson(one, levels - 1));
}
