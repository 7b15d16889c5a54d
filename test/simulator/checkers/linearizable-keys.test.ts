import { expect, it } from 'vitest';
import type { RegisterInput, RegisterOutput } from '../linearizability/linearizable-register.ts';
import type { Operation } from '../linearizability/model.ts';
import { staleRead } from './agreement.ts';

type Asked = Operation<RegisterInput, RegisterOutput>;

const write = (to: string | null, calledAt: number, endedAt?: number): Asked => ({
  ...{ process: calledAt, calledAt, input: { kind: 'write', to, when: 'always' } },
  returned: endedAt === undefined ? undefined : { at: endedAt, output: { kind: 'written' } },
});
const read = (value: string | null, calledAt: number, at: number): Asked => ({
  ...{ process: calledAt, calledAt, input: { kind: 'read' } },
  returned: { at, output: { kind: 'value', value } },
});

it('a key that is only overwritten is never missing', () => {
  expect(staleRead([write('a', 1, 2), write('b', 3), read(null, 4, 5)])).toContain('shows null');
  expect(staleRead([write('a', 1, 4), read(null, 3, 5)])).toBeUndefined();
});

it('a value that was replaced is not shown again, unless its write may have come late', () => {
  expect(staleRead([write('a', 1, 2), write('b', 3, 4), read('a', 5, 6)])).toContain('shows a');
  expect(staleRead([write('a', 1), write('b', 3, 4), read('a', 5, 6)])).toBeUndefined();
  expect(staleRead([write('a', 1, 2), write(null, 1.5), read(null, 5, 6)])).toBeUndefined();
});
