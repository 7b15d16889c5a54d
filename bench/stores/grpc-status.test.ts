import { expect, it } from 'vitest';
import { failureIn } from './grpc-status.ts';

it.each([
  ['\x010', undefined],
  ['\x0214\x88', 'grpc-status 14'],
  ['\x02OK', 'grpc-error'],
  ['', 'grpc-error'],
])('reads %j after a name that is not compressed as %s', (value, failure) => {
  expect(failureIn(Buffer.from(`\x88\0\x0bgrpc-status${value}`, 'latin1'))).toBe(failure);
});
