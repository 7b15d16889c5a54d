import { expect, test } from 'vitest';
import { beginsWithCommand } from './inline-command.ts';

test.each([
  ['GET visits\r\n', true],
  ['GET /healthz HTTP/1.1\r\n', false],
  ['GET /healthz\r\n\r\n', false],
])('whether %j begins a Redis connection', (text, isRedis) => {
  expect(beginsWithCommand(Buffer.from(text), (word) => word === 'GET')).toBe(isRedis);
});
