import { expect, it } from 'vitest';
import { dot, dots } from '../../test/support/causality.ts';
import { dotSetOf } from '../core/causality/dot-set.ts';
import { partition } from '../core/ids.ts';
import { CausalClocks } from './causal-clocks.ts';

const p0 = partition(0);
const SHUFFLED = Array.from({ length: 12_000 }, (_, i) => dot(`1.1.${1 + ((i * 7919) % 12_000)}`));

it('has every added dot whenever it is read', () => {
  const clocks = new CausalClocks();
  for (const [i, one] of SHUFFLED.entries()) {
    clocks.add(p0, [one]);
    if ([10, 200, 201, 9000, 11_999].includes(i)) expect(clocks.get(p0)).toEqual(dotSetOf(SHUFFLED.slice(0, i + 1)));
  }
});

it('forgets the collected dots when the clock is replaced', () => {
  const clocks = new CausalClocks();
  for (const one of SHUFFLED.slice(0, 200)) clocks.add(p0, [one]);
  clocks.set(p0, dots('2.1.1'));
  expect(clocks.get(p0)).toEqual(dots('2.1.1'));
});
