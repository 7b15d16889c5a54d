import { expect, it } from 'vitest';
import { aimQuery } from './cluster-admin.ts';

it('writes an aim as the server reads it', () => {
  expect(aimQuery({ stale: 0.001, afterMs: 10, readsMs: 0.5 })).toEqual({
    stale: '0.001',
    after: '10ms',
    reads: '0.5ms',
  });
  expect(aimQuery({})).toEqual({});
});

it('refuses parts that do not exist', () => {
  expect(() => aimQuery({ after: 10 } as never)).toThrow(/there is no option "after": did you mean "afterMs"\?/);
});
