/** Redis clients take a collection of another form for a string, and answer its commands with `WRONGTYPE`. */

import { isJson } from './value-text.ts';

interface CollectionForm {
  readonly expected: string;
  readonly fits: (json: unknown) => boolean;
}

const SET_TYPE = 'application/vnd.quorate.set+json';
export const HASH_TYPE = 'application/vnd.quorate.hash+json';
/** The member of a hash that has the expiry times of its fields. */
export const EXPIRIES = '\0expires';

const isText = (json: unknown): boolean => typeof json === 'string';
const isNumber = (json: unknown): boolean => typeof json === 'number';
const isScore = (json: unknown): boolean => isNumber(json) || json === 'Infinity' || json === '-Infinity';
const isObject = (json: unknown): json is Readonly<Record<string, unknown>> =>
  typeof json === 'object' && json !== null && !Array.isArray(json);
const hasOnly = (json: object, fits: CollectionForm['fits']): boolean =>
  Object.keys(json).length > 0 && Object.values(json).every(fits);

export function isHash(json: unknown): boolean {
  if (!isObject(json)) return false;
  const { [EXPIRIES]: expiries, ...fields } = json;
  if (!hasOnly(fields, isText)) return false;
  if (expiries === undefined) return true;
  if (!isObject(expiries) || !isObject(expiries.fields)) return false;
  return (
    hasOnly(expiries.fields, isNumber) && Object.keys(expiries.fields).every((name) => Object.hasOwn(fields, name))
  );
}

const STRINGS: CollectionForm = {
  expected: 'an array of strings in quotes',
  fits: (json) => Array.isArray(json) && hasOnly(json, isText),
};

const FORMS = new Map<string, CollectionForm>([
  ['application/vnd.quorate.list+json', STRINGS],
  [SET_TYPE, STRINGS],
  [
    HASH_TYPE,
    { expected: 'an object with a string in quotes for each field, and expiries only for these', fits: isHash },
  ],
  [
    'application/vnd.quorate.zset+json',
    { expected: 'an object with a number for each member', fits: (json) => isObject(json) && hasOnly(json, isScore) },
  ],
]);

export const isCollection = (contentType: string): boolean => FORMS.has(contentType.trim());

export const isSet = (contentType: string, text = ''): boolean =>
  contentType.trim() === SET_TYPE && collectionProblem(contentType, text) === undefined;

/** Why the text is not the collection that its content type names. Undefined if it is, and for other content types. */
export function collectionProblem(contentType: string, text = ''): string | undefined {
  const form = FORMS.get(contentType.trim());
  if (form === undefined || (isJson(text) && form.fits(JSON.parse(text)))) return undefined;
  return `Redis clients could not read this: expected ${form.expected}. It cannot be empty: delete the key instead.`;
}
