/** The equality of RFC 6902, 4.6. Numbers are compared by their exact value. */

import { type JsonNode, Span, split, stringIn } from './json-nodes.ts';

/** It recurses only as deep as `expected` is, whose levels are limited. */
export function isEqual(found: JsonNode, expected: JsonNode): boolean {
  const wanted = split(expected);
  if (wanted === undefined) return found instanceof Span && expected instanceof Span && isEqualScalar(found, expected);
  const container = split(found);
  if (Array.isArray(wanted)) {
    if (!Array.isArray(container) || container.length !== wanted.length) return false;
    return container.every((item, at) => isEqual(item, wanted[at] ?? []));
  }
  if (!(container instanceof Map) || container.size !== wanted.size) return false;
  return [...container].every(([name, { value }]) => {
    const member = wanted.get(name);
    return member !== undefined && isEqual(value, member.value);
  });
}

function isEqualScalar(a: Span, b: Span): boolean {
  if (a.type !== b.type) return false;
  if (a.text === b.text) return true;
  if (a.type !== 'number') return a.type === 'string' && stringIn(a) === stringIn(b);
  const [first, second] = [decimalOf(a.text), decimalOf(b.text)];
  return first.digits === second.digits && first.exponent === second.exponent;
}

/** The significant digits with their sign, and the power of ten. No exponent is expanded: `1e999999999` is short JSON. */
function decimalOf(number: string): { readonly digits: string; readonly exponent: bigint } {
  const [mantissa = '', power = '0'] = number.split(/e/i);
  const [whole = '', fraction = ''] = mantissa.split('.');
  const all = whole + fraction;
  const start = all.search(/[1-9]/);
  if (start < 0) return { digits: '0', exponent: 0n };
  let end = all.length;
  while (all[end - 1] === '0') end--;
  const sign = number.startsWith('-') ? '-' : '';
  return { digits: sign + all.slice(start, end), exponent: BigInt(power) + BigInt(whole.length - end) };
}
