import type { Mutation } from './mutation.ts';

const PUT_BACK = 'a folder is put back after its last writes, which nobody else had seen, were retired';

/** Ended actors: what their owners agree on, promise, refuse and fold (rule agreed-retirement). */
export const RETIREMENT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'actors are retired though their owners hold different writes of them',
    rule: 'agreed-retirement',
    file: 'core/causality/retirement.js',
    find: '!others.every((dots) => equalDotSets(dots, first))',
    replace: 'false',
    test: 'src/core/causality/retirement.test.ts',
  },
  {
    name: 'actors are retired though hints hold writes of them',
    rule: 'agreed-retirement',
    file: 'replication/recovery/retirements.js',
    find: 'const inHints = hintedDots(hints, member, floor);',
    replace: 'const inHints = new Map();',
    checkers: ['retirement', 'acknowledged writes', 'hints', 'shown values', 'convergence'],
    seedsMax: 1,
    scenario: 'those who own nothing are cut off and write, and one of them ends meanwhile',
  },
  {
    name: 'retired actors are folded where the clock lacks what was agreed on',
    rule: 'agreed-retirement',
    file: 'core/causality/retirement.js',
    find: 'if (isSubset(entries.get(partition) ?? EMPTY_DOTS, causalClock))',
    replace: 'if (true)',
    checkers: ['contents', 'clocks', 'acknowledgements', 'acknowledged writes', 'strict quorum', 'convergence'],
    seedsMax: 1,
    scenario: 'a folder is lost after the actors that wrote to it were retired',
  },
  {
    name: 'a folder that is put back keeps what was retired without it',
    rule: 'agreed-retirement',
    file: 'replication/recovery/examine-folder.js',
    find: 'if (!mayHaveStrays(store.causalClock(partition), partition, retirements))',
    replace: 'if (true)',
    checkers: ['contents', 'clocks', 'acknowledged writes', 'strict quorum', 'convergence'],
    seedsMax: 1,
    scenario: PUT_BACK,
  },
  {
    name: 'a folder that is put back folds retired actors before it is looked through',
    rule: 'agreed-retirement',
    file: 'replication/repair/anti-entropy/anti-entropy.js',
    find: 'if (!this.hasIncarnation)\n            return;',
    replace: ';',
    checkers: ['contents', 'clocks', 'acknowledged writes', 'strict quorum', 'convergence'],
    seedsMax: 1,
    scenario: PUT_BACK,
  },
];
