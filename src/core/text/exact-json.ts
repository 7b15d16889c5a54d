/**
 * Parses and writes JSON without changing a number: `98765432109876.5432` and `19.90` stay as they were written. All
 * else, such as duplicate names and `__proto__`, is up to JSON.parse and JSON.stringify.
 *
 * JSON.parse of Node 20 does not reveal the text of a number. The package lossless-json does, but for a batch with 16 MB
 * of strings it takes 2.9 s and 470 MB of heap, where JSON.parse takes 40 ms.
 */

/** Counts the calls of `toJSON`, by which {@link trackRounding} notices exact numbers without a search. */
let conversions = 0;

/** JSON that {@link stringifyExact} writes as it is. */
class JsonText {
  constructor(readonly text: string) {}

  /** With the nearest doubles, for JSON.stringify and MessagePack. */
  toJSON(): unknown {
    conversions++;
    return JSON.parse(this.text);
  }
}

/** A number that JavaScript would write differently. */
export class ExactNumber extends JsonText {
  /** Whether the nearest double is another number, and not just another notation such as `19.9` for `19.90`. */
  get isTooLong(): boolean {
    return significantDigits(this.text) !== significantDigits(String(Number(this.text)));
  }

  override toString(): string {
    return this.text;
  }
}

const significantDigits = (number: string): string =>
  /[1-9](?:\d*[1-9])?/.exec(number.replace(/e.*|\./gi, ''))?.[0] ?? '';

/** The nearest double of an {@link ExactNumber}. Other values are returned as they are. */
export const rounded = (value: unknown): unknown => (value instanceof ExactNumber ? Number(value.text) : value);

export const isJsonObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof ExactNumber);

/** Like JSON.parse, with an {@link ExactNumber} wherever a plain one would change. Errors: SyntaxError. */
export const parseExact = (json: string): unknown => withExactNumbers(JSON.parse(json), json);

type Container = Record<string | number, unknown>;

/** The result of {@link parseExact}, for a caller that has `parsed` the JSON already. Does not modify `parsed`. */
export function withExactNumbers(parsed: unknown, json: string): unknown {
  const quoted = quoteChangingNumbers(json);
  if (quoted === json) return parsed;
  // The two documents have the same shape, and differ only where a number has become a string.
  const result: Container = { document: JSON.parse(quoted) };
  const pending: [Container, Container][] = [[{ document: parsed }, result]];
  for (let pair = pending.pop(); pair !== undefined; pair = pending.pop()) {
    const [plain, exact] = pair;
    for (const name of Array.isArray(exact) ? exact.keys() : Object.keys(exact)) {
      const value = exact[name];
      if (typeof value === 'string' && typeof plain[name] === 'number') exact[name] = new ExactNumber(value);
      else if (typeof value === 'object' && value !== null)
        pending.push([plain[name] as Container, value as Container]);
    }
  }
  return result.document;
}

/** Like {@link parseExact}, for valid JSON that is only written again. Much cheaper if it has many numbers. */
export const verbatim = (json: string): unknown =>
  changingNumbers(json).next().done ? JSON.parse(json) : new JsonText(json);

function quoteChangingNumbers(json: string): string {
  let quoted = '';
  let copied = 0;
  for (const { 0: number, index } of changingNumbers(json)) {
    quoted += `${json.slice(copied, index)}"${number}"`;
    copied = index + number.length;
  }
  return quoted + json.slice(copied);
}

/** `json` must be valid. */
function* changingNumbers(json: string): Generator<RegExpExecArray, void> {
  const quoteOrNumber = /"|[-\d][-+.\deE]*/g;
  for (let found = quoteOrNumber.exec(json); found !== null; found = quoteOrNumber.exec(json)) {
    const [token] = found;
    if (token === '"') quoteOrNumber.lastIndex = endOfString(json, found.index);
    else if (String(Number(token)) !== token) yield found;
  }
}

/** The position after the closing quote. A regular expression would overflow its stack on a long string. */
export function endOfString(json: string, opening: number): number {
  for (let quote = json.indexOf('"', opening + 1); quote >= 0; quote = json.indexOf('"', quote + 1)) {
    let backslashes = 0;
    while (json[quote - backslashes - 1] === '\\') backslashes++;
    if (backslashes % 2 === 0) return quote + 1;
  }
  return json.length;
}

/**
 * Like JSON.stringify, and as fast unless the document has an {@link ExactNumber}. `check` is a replacer that may throw,
 * but replaces nothing.
 */
export function stringifyExact(document: unknown, check?: (name: string, value: unknown) => unknown): string {
  const { result: json, hasRounded } = trackRounding(() => JSON.stringify(document, check));
  return hasRounded ? (write(document) ?? json) : json;
}

/** Runs a synchronous encoder, and reports whether it has converted an {@link ExactNumber} to a double. */
export function trackRounding<Result>(encode: () => Result): { readonly result: Result; readonly hasRounded: boolean } {
  const before = conversions;
  const result = encode();
  return { result, hasRounded: conversions !== before };
}

/** Undefined for values that JSON.stringify omits. */
function write(value: unknown): string | undefined {
  if (value instanceof JsonText) return value.text;
  const parts: string[] = [];
  if (Array.isArray(value)) {
    for (const item of value) parts.push(write(item) ?? 'null');
    return `[${parts.join()}]`;
  }
  if (!isJsonObject(value) || typeof value.toJSON === 'function') return JSON.stringify(value);
  for (const name of Object.keys(value)) {
    const json = write(value[name]);
    if (json !== undefined) parts.push(`${JSON.stringify(name)}:${json}`);
  }
  return `{${parts.join()}}`;
}
