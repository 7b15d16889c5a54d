import { expect, it } from 'vitest';
import { checkLinearizable } from './check-linearizable.ts';
import { type ModelItem, type TransactionInput, type TransactionOutput, transactedKeys } from './transacted-keys.ts';

type Call = readonly [input: TransactionInput, calledAt: number, returnedAt?: number, output?: TransactionOutput];

const write = (id: number, ...items: ModelItem[]): TransactionInput => ({ kind: 'write', id, items });
const read = (...keys: number[]): TransactionInput => ({ kind: 'read', keys });
const refusal = (item: ModelItem): TransactionInput => ({ kind: 'refusal', id: 1, item });
const add = (key: number, by: number): ModelItem => ({ key, change: { add: by } });
const BOTH = write(1, add(0, 1), add(1, 1));
const onlyIfAbsent = (id: number, checked: number, written: number) =>
  write(id, { key: checked, change: 'check', when: 'absent' }, { key: written, change: { put: 1 } });

it.each<readonly [string, boolean, readonly Call[]]>([
  [
    'a transaction without an answer that shows whole',
    true,
    [
      [BOTH, 0],
      [read(0, 1), 1, 2, [1, 1]],
    ],
  ],
  [
    'half a transaction',
    false,
    [
      [BOTH, 0],
      [read(0, 1), 1, 2, [1, 0]],
    ],
  ],
  [
    'half a transaction in two reads',
    false,
    [
      [BOTH, 0],
      [read(0), 1, 2, [1]],
      [read(1), 3, 4, [null]],
    ],
  ],
  ['a patch of a missing key', false, [[write(1, { key: 0, change: { patch: 5 } }), 0, 1, []]]],
  [
    'a stale read',
    false,
    [
      [BOTH, 0, 1, [1, 1]],
      [read(0, 1), 2, 3, [null, null]],
    ],
  ],
  [
    'a transaction that is applied twice',
    false,
    [
      [BOTH, 0],
      [read(0, 1), 1, 2, [2, 2]],
    ],
  ],
  [
    'write skew',
    false,
    [
      [onlyIfAbsent(1, 0, 1), 0, 3, []],
      [onlyIfAbsent(2, 1, 0), 1, 2, []],
    ],
  ],
  [
    'a refusal before the write',
    true,
    [
      [refusal(add(0, -1)), 0, 3, []],
      [BOTH, 1, 2, [1, 1]],
    ],
  ],
  [
    'the refusal of an applied write',
    false,
    [
      [BOTH, 0, 1, [1, 1]],
      [refusal(add(0, -2)), 2, 3, []],
    ],
  ],
])('%s: %s', (_, isSerializable, calls) => {
  const history = calls.map(([input, calledAt, at, output = []], process) => ({
    ...{ process, input, calledAt },
    returned: at === undefined ? undefined : { at, output },
  }));
  expect(checkLinearizable(transactedKeys, history).kind).toBe(isSerializable ? 'linearizable' : 'violation');
});
