import { expect, it } from 'vitest';
import { boundedCounter, type CounterInput, type CounterOutput } from './bounded-counter.ts';
import { checkLinearizable } from './check-linearizable.ts';

const add = (by: number): CounterInput => ({ kind: 'increment', by, min: 0, max: 9 });
const READ = { kind: 'read' } as const;

it.each<[string, string, ...[CounterInput, CounterOutput | undefined][]]>([
  ['a sale and a refusal', 'linearizable', [add(-1), { sum: 0 }], [add(-1), 0]],
  ['a sale without an answer', 'linearizable', [add(-1), undefined], [READ, 0]],
  ['two sales', 'violation', [add(-1), { sum: 0 }], [add(-1), { sum: 0 }]],
  ['two sums', 'linearizable', [add(1), { sum: 2 }], [add(1), { sum: 3 }]],
  ['the sum of a later increment', 'violation', [add(1), { sum: 3 }], [add(1), { sum: 3 }]],
  ['a needless refusal', 'violation', [add(-1), 1]],
  ['an increment that counts twice', 'violation', [add(1), undefined], [READ, 3]],
])('with one item in stock, %s: %s', (_, verdict, ...steps) => {
  const history = [[add(1), { sum: 1 }] as const, ...steps].map(([input, output], i) => ({
    ...{ process: i, input, calledAt: 2 * i },
    returned: output === undefined ? undefined : { at: 2 * i + 1, output },
  }));
  expect(checkLinearizable(boundedCounter, history).kind).toBe(verdict);
});
