import { expect, it } from 'vitest';
import { checkLinearizable } from './check-linearizable.ts';
import { type DocumentInput, type DocumentOutput, patchedDocument } from './patched-document.ts';

const BUY = { kind: 'buy', price: 3, item: 7 } as const;
const read = (gold: number, items: number[]): Step => [
  { kind: 'read' },
  { kind: 'value', text: JSON.stringify({ gold, state: 'active', items }) },
];

type Step = readonly [DocumentInput, DocumentOutput | undefined];

it.each<[string, string, readonly Step[]]>([
  ['a purchase that is applied once', 'linearizable', [[BUY, { kind: 'written' }], read(4, [7])]],
  ['a purchase that is applied twice', 'violation', [[BUY, { kind: 'written' }], read(1, [7, 7])]],
  ['half a purchase', 'violation', [[BUY, undefined], read(4, [])]],
  ['an unknown purchase that comes late', 'linearizable', [[BUY, undefined], read(7, []), read(4, [7])]],
  ['a refusal without a reason', 'violation', [[BUY, { kind: 'refused', at: 1 }]]],
  [
    'the same beside another attempt',
    'violation',
    [
      [
        { kind: 'refusal', of: BUY },
        { kind: 'refused', at: 1 },
      ],
    ],
  ],
])('judges %s', (_, verdict, steps) => {
  const history = [[{ kind: 'put', gold: 7 }, { kind: 'written' }] satisfies Step, ...steps].map(
    ([input, output], at) => ({
      process: at,
      input,
      calledAt: 2 * at,
      returned: output && { at: 2 * at + 1, output },
    }),
  );
  expect(checkLinearizable(patchedDocument, history).kind).toBe(verdict);
});
