import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { INTERPRETER } from './lua-prelude.ts';

it('the interpreter is the file of lua-redis-wasm 1.5.0', () => {
  const checksum = createHash('sha256').update(INTERPRETER).digest('hex');
  expect(checksum).toBe('c95b450f963b03479fe34da98bfecff67f277708dff89893ce2e40f898a0b42a');
});
