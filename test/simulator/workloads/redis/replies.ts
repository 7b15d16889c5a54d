/** A reply as a client sees it. Errors and simple strings keep their `-` or `+`. */
export type Seen = string | number | null | readonly Seen[];

/** Parses whole replies in RESP2. */
export function parseReplies(text: string): readonly Seen[] {
  let at = 0;
  const upTo = (end: number): string => {
    const part = text.slice(at, end);
    at = end + 2;
    return part;
  };
  const next = (): Seen => {
    const line = upTo(text.indexOf('\r\n', at));
    const number = Number(line.slice(1));
    if (line.startsWith('$')) return number < 0 ? null : upTo(at + number);
    if (line.startsWith('*')) return number < 0 ? null : Array.from({ length: number }, next);
    return line.startsWith(':') ? number : line;
  };
  const replies: Seen[] = [];
  while (at < text.length) replies.push(next());
  return replies;
}

/** `replied`: the model must give the same reply. `applied`: it may give any. */
export type Outcome = 'replied' | 'applied' | 'rejected' | 'unknown';

/** What errors promise, as docs/redis.md says under "What differs". The first match counts. */
const ERRORS: readonly (readonly [RegExp, Outcome])[] = [
  [/^-(TRYAGAIN|LOADING|OOM|NOSCRIPT|CROSSSLOT) /, 'rejected'],
  [/^-ERR the command was applied/, 'applied'],
  [/^-ERR (no such key|(hash )?value is not|index out of range)/, 'replied'],
  [/^-ERR /, 'unknown'],
];

export function outcomeOf(reply: Seen | undefined): Outcome {
  if (reply === undefined) return 'unknown';
  return ERRORS.find(([pattern]) => typeof reply === 'string' && pattern.test(reply))?.[1] ?? 'replied';
}

/** No fault explains these errors: they show a bug in the product, or in a template. */
export const isBug = (reply: Seen): boolean =>
  /-ERR (syntax|wrong number|unknown command|[A-Z]+ failed:|.*says why)|-EXECABORT/.test(String(reply));

/** Hashes and sets have no defined order. */
export function canonical(name: string | undefined, reply: Seen | undefined): string {
  if (!Array.isArray(reply) || (name !== 'SMEMBERS' && name !== 'HGETALL')) return JSON.stringify(reply);
  const members = name === 'SMEMBERS' ? reply : reply.flatMap((one, at) => (at % 2 ? [] : `${one}=${reply[at + 1]}`));
  return JSON.stringify(members.toSorted());
}
