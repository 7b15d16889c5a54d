import fc from 'fast-check';
import { expect, it } from 'vitest';
import { runs } from '../../support/times.ts';
import { checkLinearizable } from './check-linearizable.ts';
import {
  linearizableRegister,
  type RegisterInput,
  type RegisterOperation,
  type RegisterOutput,
} from './linearizable-register.ts';
import { simplified } from './simplified-history.ts';

const verdictOn = (history: readonly RegisterOperation[]) =>
  checkLinearizable(linearizableRegister, history, { stepsMax: 20_000 }).kind;

function operation(input: RegisterInput, calledAt: number, at = 0, output?: RegisterOutput): RegisterOperation {
  return { process: calledAt, input, calledAt, returned: output && { at, output } };
}

const anyValue = fc.constantFrom(null, 'v0', 'v1');
const anyRequest = fc.record({
  kind: fc.constantFrom('read', 'swap', 'put', 'put', 'expiring put', 'delete'),
  when: fc.oneof(
    fc.constant('always' as const),
    fc.constantFrom('absent' as const, 'present' as const),
    fc.record({ is: anyValue }),
  ),
  outcome: fc.constantFrom('written' as const, 'written' as const, 'unmet' as const, undefined),
  value: anyValue,
  calledAt: fc.nat(6),
  took: fc.nat(6),
});

it('keeps the verdict', () => {
  const property = fc.property(fc.array(anyRequest, { maxLength: 6 }), (requests) => {
    const history = requests.flatMap(({ kind, when, outcome, value, calledAt, took }, index) => {
      const [to, at] = [`v${index}`, calledAt + took];
      if (kind === 'read' || kind === 'swap')
        return operation({ kind, to }, calledAt, at, outcome && { kind: 'value', value });
      const write = operation(
        { kind: 'write', to: kind === 'delete' ? null : to, when },
        calledAt,
        at,
        outcome && { kind: outcome },
      );
      return kind === 'expiring put' ? [write, operation({ kind: 'expire', value: to }, calledAt)] : write;
    });
    expect(verdictOn(simplified(history))).toBe(verdictOn(history));
  });
  fc.assert(property, { numRuns: runs(2000) });
});

it('lets the search decide about 40 concurrent writes', () => {
  const writes = Array.from({ length: 40 }, (_, i) =>
    operation({ kind: 'write', to: `v${i}`, when: 'always' }, i, 50 + i, { kind: 'written' }),
  );
  const read = (value: string, at: number) => operation({ kind: 'read' }, at, at, { kind: 'value', value });
  const history = [...writes, read('v0', 100)];
  expect(verdictOn(history)).toBe('unknown');
  expect(verdictOn(simplified(history))).toBe('linearizable');
  expect(verdictOn(simplified([...history, read('v1', 101)]))).toBe('violation');
});

it('lets the search decide about 40 values that follow a read of none, which is the last call and the last return', () => {
  const values = Array.from({ length: 40 }, (_, i) => [
    operation({ kind: 'write', to: `v${i}`, when: 'always' }, i, 50 + i, { kind: 'written' }),
    operation({ kind: 'read' }, i, 50 + i, { kind: 'value', value: `v${i}` }),
  ]);
  const ofNone = operation({ kind: 'read' }, 45, 100, { kind: 'value', value: null });
  expect(verdictOn(simplified([...values.flat(), ofNone]))).toBe('linearizable');
});
