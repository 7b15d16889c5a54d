/** Converts values to text and back. JSON is processed as tokens, because parsed numbers would lose digits. */

import { ExactNumber, parseExact, stringifyExact } from '../../core/text/exact-json.ts';
import type { CrdtType } from '../../core/versions/version.ts';
import { originsOf } from '../text-diff.ts';

/** A string, a punctuation mark or another token, with the whitespace before it. */
const TOKENS = /(\s*)("(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s"[\]{},:]+)/g;

/** Indents JSON, changing only whitespace. Undefined for other text. */
export function indented(text: string): string | undefined {
  if (!isJson(text)) return undefined;
  let depth = 0;
  const line = (): string => `\n${'  '.repeat(depth)}`;
  const tokens = tokensOf(text);
  return tokens
    .map((token, i) => {
      const [before, after] = [tokens[i - 1], tokens[i + 1]];
      if (token === '{' || token === '[') {
        depth++;
        return after === '}' || after === ']' ? token : token + line();
      }
      if (token === '}' || token === ']') {
        depth--;
        return before === '{' || before === '[' ? token : line() + token;
      }
      if (token === ',') return token + line();
      return token === ':' ? ': ' : token;
    })
    .join('');
}

const tokensOf = (text: string): readonly string[] => Array.from(text.matchAll(TOKENS), ([, , token = '']) => token);

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Whether the text is a JSON object or list. Other JSON is readable as it is. */
export const isDocument = (text: string): boolean => /^\s*[[{]/.test(text) && isJson(text);

/** Whether the text begins like a JSON object or list, but is none. */
export const isBrokenJson = (text: string): boolean => /^\s*[[{]/.test(text) && !isJson(text);

export const requiresJson = (contentType: string): boolean =>
  /^\s*(application|text)\/([^;\s]+\+)?json\s*(;|$)/i.test(contentType);

/** Puts JSON on one line again, with the whitespace it had `before`. New tokens copy that of a similar one. */
export function inOneLine(text: string, before: string): string {
  if (!isJson(text)) return text;
  const [old, tokens] = [tokensOf(before), tokensOf(text)];
  const blanks = Array.from(before.matchAll(TOKENS), ([, blank = '']) => blank);
  const oldPositions = old.map(positionOf);
  const usual = new Map(oldPositions.map((position, i) => [position, blanks[i]] as const).reverse());
  const origins = originsOf(tokens, old);
  const line = tokens.map((token, i) => {
    const position = positionOf(token, i, tokens);
    const origin = origins[i] ?? -1;
    return `${(oldPositions[origin] === position ? blanks[origin] : usual.get(position)) ?? ''}${token}`;
  });
  return line.join('') + (/\s*$/.exec(before)?.[0] ?? '');
}

/** The context that determines the whitespace before a token: the token itself, or the previous one. */
function positionOf(token: string, i: number, tokens: readonly string[]): string {
  const last = tokens[i - 1] ?? '';
  if (/^[\]}]$/.test(token)) return /^[[{]$/.test(last) ? last + token : token;
  return /^[,:]$/.test(token) ? token : `after ${last}`;
}

/** The elements of a JSON object or list (with empty names) in their original text. Undefined for other text. */
export function partsOf(text: string): readonly { readonly name: string; readonly text: string }[] | undefined {
  const tokens = isDocument(text) ? tokensOf(text) : [];
  if (tokens.length === 0) return undefined;
  const parts: { name: string; text: string }[] = [];
  let depth = 0;
  let part: string[] = [];
  for (const token of tokens) {
    if (/^[\]}]$/.test(token)) depth--;
    const isEnd = depth === 0 || (depth === 1 && token === ',');
    if (isEnd && part.length > 0) {
      const isField = tokens[0] === '{';
      parts.push({ name: isField ? (part[0] ?? '') : '', text: part.slice(isField ? 2 : 0).join('') });
      part = [];
    } else if (!isEnd) part.push(token);
    if (/^[[{]$/.test(token)) depth++;
  }
  return parts;
}

export function bytesOf({ value, valueBase64 = '' }: Content): Uint8Array<ArrayBuffer> {
  if (value !== undefined) return new TextEncoder().encode(value);
  return Uint8Array.from(atob(valueBase64), (character) => character.charCodeAt(0));
}

/** In chunks, because the number of arguments of a call is limited. */
export function toBase64(bytes: Uint8Array): string {
  let text = '';
  for (let at = 0; at < bytes.length; at += 8192) text += String.fromCharCode(...bytes.subarray(at, at + 8192));
  return btoa(text);
}

const LINE_BYTES = 16;

export function hexLines(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += LINE_BYTES) {
    const part = [...bytes.subarray(at, at + LINE_BYTES)];
    const hex = part.map((byte) => byte.toString(16).padStart(2, '0')).join(' ');
    const letters = part.map((byte) => (byte > 31 && byte < 127 ? String.fromCharCode(byte) : '·')).join('');
    lines.push(`${at.toString(16).padStart(6, '0')}  ${hex.padEnd(3 * LINE_BYTES - 1)}  ${letters}`);
  }
  return lines.join('\n');
}

/** `made`: the operation that would create a map. */
export function fieldsIn(made: Operation): ReadonlyMap<string, Operation> {
  return new Map(Object.entries((made.update ?? {}) as Readonly<Record<string, Operation>>));
}

/** Whether a field of a map has the plain value that is formatted so. */
export const holds = (field: Operation, text: string): boolean =>
  'assign' in field && textOfField(field.assign) === text;

export const holdsOneOf = (field: Operation, texts: readonly (string | undefined)[]): boolean =>
  texts.some((text) => text !== undefined && holds(field, text));

/** Whether saving the typed text would leave the field as it is. */
export function showsText(field: Operation, text: string): boolean {
  const { kept } = readingsOfField(text, field.assign);
  return kept !== undefined && holds(field, textOfField(kept.value));
}

/** Formats a map's field for editing: strings that are not JSON are shown without quotes. */
export function textOfField(value: unknown): string {
  if (typeof value === 'string' && !isJson(value)) return value;
  const json = stringifyExact(value) ?? '';
  return indented(json) ?? json;
}

/** `current`: the value that the text replaces. */
export function valueOfField(text: string, current?: unknown): unknown {
  return isJson(text) && !isKeptAsText(text, current) ? parseExact(text) : text;
}

export interface FieldReadings {
  /** The text as a value of the type that the field has, if it is one. */
  readonly kept?: { readonly value: unknown };
  /** The value of another type that it can be read as. */
  readonly converted?: { readonly value: unknown };
}

/** `current`: the value that the text replaces. */
export function readingsOfField(text: string, current: unknown): FieldReadings {
  const value = valueOfField(text, current);
  if (typeOfField(value) === typeOfField(current)) return { kept: { value } };
  return { converted: { value }, ...(typeof current === 'string' && { kept: { value: text } }) };
}

export function typeOfField(value: unknown): string {
  if (value === null) return 'null';
  if (typeof value === 'string') return 'text';
  if (typeof value === 'boolean') return 'a boolean';
  if (typeof value === 'number' || value instanceof ExactNumber) return 'a number';
  return Array.isArray(value) ? 'an array' : 'an object';
}

/** A long number by itself is usually an id, which readers would round. It is a number only if it replaces another. */
export function isKeptAsText(text: string, current?: unknown): boolean {
  return isJson(text) && isLongNumber(parseExact(text)) && !isLongNumber(current);
}

const isLongNumber = (value: unknown): boolean => value instanceof ExactNumber && value.isTooLong;

/** The last segment of the key, with an extension for the content type if it has none. */
export function fileName(key: string, contentType: string): string {
  const name = key
    .replace(/\/+$/, '')
    .replace(/^.*\//s, '')
    .replace(/[\p{C}\p{Zl}\p{Zp}"*/:<>?\\|]/gu, '_')
    .replace(/^\.+/, '');
  const [, type = ''] = /^\w+\/([a-z0-9]{2,5})(?:\+\w+)?\s*(;|$)/i.exec(contentType) ?? [];
  const ending = type === 'plain' ? 'txt' : type;
  const base = name === '' ? 'value' : name;
  return /\.\w+$/.test(base) || ending === '' ? base : `${base}.${ending}`;
}

export interface Content {
  readonly contentType: string;
  readonly value?: string | undefined;
  readonly valueBase64?: string | undefined;
  readonly meta: Readonly<Record<string, string>>;
}

export interface Version extends Content {
  readonly lastModified: string;
  readonly expires?: string | undefined;
  /** Only for counters, sets and maps, with the operation that would create the value. */
  readonly type?: CrdtType;
  readonly operation?: Operation;
}

export type Operation = Readonly<Record<string, unknown>>;
