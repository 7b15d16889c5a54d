/**
 * A JSON value as text, of which only the objects and arrays that a patch enters are split. All other text is copied, so
 * numbers keep their digits, fields keep their order, and `__proto__` is an ordinary name.
 *
 * Nothing here recurses: a value of 20 kB can have 10,000 levels.
 */

import { invariant } from '../invariant.ts';
import { endOfString } from '../text/exact-json.ts';

/** A value that has not been split. It never changes, so several documents can share it. */
export class Span {
  constructor(
    readonly source: Source,
    readonly start: number,
    readonly end: number,
  ) {}

  get text(): string {
    return this.source.text.slice(this.start, this.end);
  }

  get type(): 'object' | 'array' | 'string' | 'number' | 'literal' {
    const first = this.source.text.charAt(this.start);
    return TYPES[first] ?? 'number';
  }
}

export interface Member {
  /** The name as it was written, with its quotes and escapes. */
  readonly quoted: string;
  readonly value: JsonNode;
}

/** An object is a map by name. As in `JSON.parse`, the last of several members with one name counts. */
export type Container = JsonNode[] | Map<string, Member>;
export type JsonNode = Span | Container;

const TYPES: Readonly<Record<string, Span['type']>> = {
  '{': 'object',
  '[': 'array',
  '"': 'string',
  t: 'literal',
  f: 'literal',
  n: 'literal',
};
const [SPACE, QUOTE, COMMA, COLON, BRACKET, BRACE] = [0x20, 0x22, 0x2c, 0x3a, 0x5d, 0x7d];

const isSeparator = (code: number): boolean => code <= SPACE || code === COMMA || code === COLON;
const endsValue = (code: number): boolean => isSeparator(code) || code === BRACKET || code === BRACE;

/** Valid JSON. One pass finds the end of every container, so splitting one costs only as much as it has members. */
class Source {
  /** The most containers that any value lies in. */
  readonly depth: number = 0;
  private readonly ends = new Map<number, number>();

  constructor(readonly text: string) {
    const open: number[] = [];
    for (let at = 0; at < text.length; at++) {
      const char = text[at];
      if (char === '"') at = endOfString(text, at) - 1;
      else if (char === '{' || char === '[') this.depth = Math.max(this.depth, open.push(at));
      else if (char === '}' || char === ']') this.ends.set(open.pop() ?? 0, at + 1);
    }
  }

  /** The value or name that begins at `from`, or after the separators there. Undefined at the end of a container. */
  spanAt(from: number): Span | undefined {
    const { text } = this;
    let start = from;
    while (isSeparator(text.charCodeAt(start))) start++;
    let end = start;
    if (text.charCodeAt(start) === QUOTE) end = endOfString(text, start);
    else if (text[start] === '{' || text[start] === '[') end = this.ends.get(start) ?? start;
    else while (end < text.length && !endsValue(text.charCodeAt(end))) end++;
    return end > start ? new Span(this, start, end) : undefined;
  }
}

/** `json` must be valid. */
export function spanOf(json: string): Span {
  const span = new Source(json).spanAt(0);
  invariant(span !== undefined, 'valid JSON has a value');
  return span;
}

/** Undefined if the text is no JSON. */
export function parseSpan(text: string): Span | undefined {
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  return spanOf(text);
}

/** What an error says of text that is no JSON. Editors do not show a byte order mark, so it is named. */
export const expectedJson = (text: string): string =>
  `expected valid JSON in UTF-8${text.startsWith('\uFEFF') ? ', without the byte order mark (BOM) at its start' : ''}`;

/** A container is returned as it is, and the span of one as a new container. Undefined for all other values. */
export function split(node: JsonNode): Container | undefined {
  if (!(node instanceof Span)) return node;
  const { type, source } = node;
  if (type !== 'array' && type !== 'object') return undefined;
  const container: Container = type === 'array' ? [] : new Map();
  let quoted: string | undefined;
  for (let part = source.spanAt(node.start + 1); part !== undefined; part = source.spanAt(part.end)) {
    if (Array.isArray(container)) container.push(part);
    else if (quoted === undefined) quoted = part.text;
    else {
      container.set(unquoted(quoted), { quoted, value: part });
      quoted = undefined;
    }
  }
  return container;
}

const unquoted = (quoted: string): string => (quoted.includes('\\') ? JSON.parse(quoted) : quoted.slice(1, -1));

/** An existing member keeps its place. */
export function setMember(members: Map<string, Member>, name: string, value: JsonNode): void {
  members.set(name, { quoted: members.get(name)?.quoted ?? JSON.stringify(name), value });
}

export function textOf(root: JsonNode): string {
  let text = '';
  const pending: (JsonNode | string)[] = [root];
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    if (typeof next === 'string') text += next;
    else if (next instanceof Span) text += next.text;
    else for (const part of partsOf(next).reverse()) pending.push(part);
  }
  return text;
}

/** The container's text, in pieces between the containers that it holds. */
function partsOf(container: Container): (JsonNode | string)[] {
  const isArray = Array.isArray(container);
  const parts: (JsonNode | string)[] = [];
  let [text, comma] = [isArray ? '[' : '{', ''];
  const add = (label: string, value: JsonNode): void => {
    text += comma + label;
    comma = ',';
    if (value instanceof Span) text += value.text;
    else {
      parts.push(text, value);
      text = '';
    }
  };
  if (isArray) for (const item of container) add('', item);
  else for (const { quoted, value } of container.values()) add(`${quoted}:`, value);
  parts.push(text + (isArray ? ']' : '}'));
  return parts;
}

/** Undefined unless the node is a safe integer in plain digits, as a counter is. */
export function integerIn(node: JsonNode | undefined): number | undefined {
  if (!(node instanceof Span) || node.type !== 'number') return undefined;
  const number = Number(node.text);
  return Number.isSafeInteger(number) && String(number) === node.text ? number : undefined;
}

export function stringIn(node: JsonNode | undefined): string | undefined {
  return node instanceof Span && node.type === 'string' ? unquoted(node.text) : undefined;
}
