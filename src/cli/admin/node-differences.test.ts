import { expect, it } from 'vitest';
import { nodeId } from '../../core/ids.ts';
import { releaseLines } from './node-differences.ts';

const running = (node: string, version: string) =>
  ({ node: nodeId(node), version }) as Parameters<typeof releaseLines>[0][number];

it('says who runs which release, and what comes next', () => {
  const silent = { node: nodeId('n4'), failed: 'unreachable' };
  expect(releaseLines([running('n1', '0.5.0'), running('n2', '0.5.0'), silent])).toEqual([]);
  expect(releaseLines([running('n1', '0.10.0'), running('n2', '0.9.1'), silent, running('n3', '0.9.1')])).toEqual([
    'half upgraded: n2, n3 with release 0.9.1; n1 with release 0.10.0',
    '  Install 0.10.0 on n2 next, and restart it, then n3, one at a time. Until the last node has it, each can go back',
  ]);
  expect(releaseLines([running('n1', '0.5.0'), running('n2', 'unknown')])).toEqual([]);
});
