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
const SEPARATORS = /[\s,:]*/y;
const BARE_VALUE = /[^\s,\]}]*/y;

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
    const start = endOfMatch(SEPARATORS, text, from);
    const end =
      text[start] === '"' ? endOfString(text, start) : (this.ends.get(start) ?? endOfMatch(BARE_VALUE, text, start));
    return end > start ? new Span(this, start, end) : undefined;
  }
}

function endOfMatch(pattern: RegExp, text: string, from: number): number {
  pattern.lastIndex = from;
  pattern.test(text);
  return pattern.lastIndex;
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

/** A container is returned as it is, and the span of one as a new container. Undefined for all other values. */
export function split(node: JsonNode): Container | undefined {
  if (!(node instanceof Span)) return node;
  const { type, source } = node;
  if (type !== 'array' && type !== 'object') return undefined;
  const parts: Span[] = [];
  for (let part = source.spanAt(node.start + 1); part !== undefined; part = source.spanAt(part.end)) parts.push(part);
  if (type === 'array') return parts;
  const members = new Map<string, Member>();
  for (const [at, value] of parts.entries()) {
    const quoted = at % 2 === 1 ? parts[at - 1]?.text : undefined;
    if (quoted !== undefined) members.set(JSON.parse(quoted), { quoted, value });
  }
  return members;
}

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

function partsOf(container: Container): (JsonNode | string)[] {
  const isArray = Array.isArray(container);
  const parts: (JsonNode | string)[] = [isArray ? '[' : '{'];
  const add = (label: string, value: JsonNode) => parts.push(parts.length > 1 ? `,${label}` : label, value);
  if (isArray) for (const item of container) add('', item);
  else for (const { quoted, value } of container.values()) add(`${quoted}:`, value);
  parts.push(isArray ? ']' : '}');
  return parts;
}

/** Undefined unless the node is a safe integer in plain digits, as a counter is. */
export function integerIn(node: JsonNode | undefined): number | undefined {
  if (!(node instanceof Span) || node.type !== 'number') return undefined;
  const number = Number(node.text);
  return Number.isSafeInteger(number) && String(number) === node.text ? number : undefined;
}

export function stringIn(node: JsonNode | undefined): string | undefined {
  return node instanceof Span && node.type === 'string' ? JSON.parse(node.text) : undefined;
}
