import { expect, it } from 'vitest';
import { dot, dots } from '../../../test/support/causality.ts';
import { fill } from '../../core/causality/container.ts';
import { fillForClient } from './listed-context.ts';

const stored = { siblings: [{ dot: dot('1.1.7'), version: Uint8Array.of(0) }], context: dots('2.1.1') };
const withGaps = (length: number) => dots(...Array.from({ length }, (_, i) => `1.1.${1 + 2 * i}`));

it('has the whole clock if a token may have room for it', () => {
  expect(fillForClient(stored, withGaps(1500))).toEqual(fill(stored, withGaps(1500)));
});

it('otherwise has the clock up to its first gap, the siblings and the stored context', () => {
  expect(fillForClient(stored, withGaps(1600)).context).toEqual(dots('1.1.1', '1.1.7', '2.1.1'));
});
