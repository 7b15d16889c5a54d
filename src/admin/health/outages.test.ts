import { expect, it } from 'vitest';
import { nodeId } from '../../core/ids.ts';
import { outagesOf } from './outages.ts';

/** `n1 rome a up`: a node, its zone, its machine, and whether it is reachable. */
const seen = (...lines: readonly string[]) =>
  lines.map((line) => {
    const [id = '', zone, machine, state] = line.split(' ');
    return { member: { id: nodeId(id), zone, machine, host: id }, isUp: state === 'up' };
  }) as unknown as Parameters<typeof outagesOf>[0];
const lost = (...lines: readonly string[]) => outagesOf(seen(...lines)).map(({ name, nodes }) => `${name}: ${nodes}`);

it('names zones, and machines in zones that can be reached', () => {
  expect(lost('n1 rome a up', 'n2 rome b up', 'n3 oslo c down', 'n4 oslo d down', 'n5 bern e down')).toEqual([
    'the zones oslo and bern: n3,n4,n5',
  ]);
  expect(lost('n1 one a up', 'n2 one a up', 'n3 one b down', 'n4 one b down')).toEqual(['the machine b: n3,n4']);
});

it('leaves single nodes to themselves, and places of which some nodes answer', () => {
  expect(lost('n1 a a up', 'n2 b b down', 'n3 c c down')).toEqual([]);
  expect(lost('n1 rome a up', 'n2 oslo b down', 'n3 oslo c up')).toEqual([]);
});
