import { describe, expect, it } from 'vitest';
import { nodeFlags } from './node-flags.ts';

const OWN = '--max-semi-space-size=64';

describe('the flags of a node', () => {
  it('are those of this process, and one for the young generation', () => {
    expect(nodeFlags({ execArgv: [], env: {} })).toEqual([OWN]);
    expect(nodeFlags({ execArgv: ['--cpu-prof'], env: { NODE_OPTIONS: '--trace-gc' } })).toEqual(['--cpu-prof', OWN]);
  });

  it('leave the young generation as the user has set it', () => {
    expect(nodeFlags({ execArgv: ['--max_semi_space_size=16'], env: {} })).toEqual(['--max_semi_space_size=16']);
    expect(nodeFlags({ execArgv: [], env: { NODE_OPTIONS: '--min-semi-space-size=1' } })).toEqual([]);
  });
});
