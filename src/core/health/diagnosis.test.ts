import { expect, it } from 'vitest';
import { nodeId } from '../ids.ts';
import { diagnose, type ReportingNode } from './diagnosis.ts';
import { NO_SYMPTOMS, type NodeReport } from './node-report.ts';

type Facts = Partial<NodeReport> & { readonly zone?: string; readonly isCurrent?: boolean };

const misses = (...ids: readonly string[]): Facts => ({ unheard: ids.map(nodeId) });
const slowTo = (...ids: readonly string[]): Facts => ({
  slowLinks: ids.map((id) => ({ peer: nodeId(id), roundTripMs: 400 })),
});
const inOslo = (facts: Facts = {}): Facts => ({ ...facts, zone: 'oslo' });

/** The nodes are n1, n2, and so on. */
function findings(all: readonly Facts[]): readonly string[] {
  const nodes = all.map(({ zone = 'rome', isCurrent = true, ...facts }, index): ReportingNode => {
    const report = { ...NO_SYMPTOMS, isSettled: true, unheard: [], ...facts };
    return { id: nodeId(`n${index + 1}`), zone, isCurrent, report };
  });
  return diagnose(nodes).map(({ kind, nodes }) => `${kind} ${nodes.join(' ')}`);
}

it.each<readonly [string, readonly Facts[], readonly string[]]>([
  ['a healthy cluster', [{}, {}, {}], []],
  ['two sick nodes', [{ cause: 'slow-disk' }, { cause: 'paused' }, {}], ['slow-disk n1', 'paused n2']],
  ['a node in the middle of a pause', [misses('n2'), { cause: 'paused', isCurrent: false }, {}], ['paused n2']],
  ['links to a paused node', [slowTo('n2'), { cause: 'paused' }, slowTo('n2')], ['paused n2']],
  ['all links of one node', [slowTo('n3'), slowTo('n3'), {}], ['slow-network n3']],
  ['one link', [slowTo('n2'), slowTo('n1'), {}], ['slow-link n1 n2']],
  ['one link, of which one end knows', [{}, slowTo('n1'), {}], ['slow-link n1 n2']],
  ['the link of two nodes', [slowTo('n2'), slowTo('n1')], ['slow-link n1 n2']],
  ['half of the links of a node', [slowTo('n2', 'n3'), {}, {}, {}, {}], ['slow-link n1 n2', 'slow-link n1 n3']],
  [
    'a node and another link',
    [slowTo('n2', 'n5'), slowTo('n5'), slowTo('n5'), slowTo('n5'), {}],
    ['slow-network n5', 'slow-link n1 n2'],
  ],
  [
    'both processes of a machine',
    [...[1, 2, 3, 4].map(() => slowTo('n5', 'n6')), {}, {}],
    ['slow-network n5', 'slow-network n6'],
  ],
  [
    'all links between two zones',
    [slowTo('n3', 'n4'), slowTo('n3', 'n4'), inOslo(), inOslo()],
    ['slow-zones n1 n2 n3 n4'],
  ],
  ['one node of another zone', [slowTo('n4'), slowTo('n4'), inOslo(slowTo('n4')), inOslo()], ['slow-network n4']],
  ['loss in one direction', [{}, {}, misses('n1')], ['one-way n1 n3']],
  ['loss in the other direction', [misses('n3'), {}, {}], ['one-way n3 n1']],
  ['loss in both directions', [misses('n3'), {}, misses('n1')], ['cut n1 n3']],
  ['loss of all that a node should receive', [{}, {}, misses('n1', 'n2')], ['receives-nothing n3']],
  ['loss of all that a node sends', [misses('n3'), misses('n3'), {}], ['sends-nothing n3']],
  ['loss between two nodes, which names neither', [misses('n2'), {}], ['one-way n2 n1']],
  ['a node that has stopped', [misses('n3'), misses('n3'), { isCurrent: false }], []],
  ['a node without a report', [misses('n3'), misses('n3')], []],
  ['a node that has just started', [misses('n3'), {}, { isSettled: false }], []],
])('%s', (_, nodes, expected) => {
  expect(findings(nodes)).toEqual(expected);
});

it('names a limited number of links', () => {
  const half = Array.from({ length: 10 }, (_, index) => `n${index + 11}`);
  const nodes = [...half.map(() => ({ ...misses(...half), ...slowTo(...half) })), ...half.map(() => ({}))];
  expect(findings(nodes)).toHaveLength(16);
});
