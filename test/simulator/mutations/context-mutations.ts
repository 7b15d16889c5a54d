import type { Mutation } from './mutation.ts';

const OF_WRITES = { rule: 'short-contexts', file: 'core/contexts/write-context.js' };
const IN_CHAINS = { scenario: 'clients pass on the contexts of their writes, while messages are lost', seedsMax: 1 };

/** Contexts that cover too much or too little, or that grow. */
export const CONTEXT_MUTATIONS: readonly Mutation[] = [
  {
    ...OF_WRITES,
    name: "a write's context covers the siblings beside it",
    find: 'coverableAfter(seen, filled)',
    replace: 'filled.context',
    checkers: ['contexts', 'write contexts', 'acknowledgements'],
    seedsMax: 10,
  },
  {
    ...{ ...OF_WRITES, ...IN_CHAINS },
    name: "a write's context covers what an unseen sibling has replaced",
    find: 'isUnseen && !outlivesValue(sibling)',
    replace: 'false',
    checkers: ['write contexts'],
  },
  {
    ...{ ...OF_WRITES, ...IN_CHAINS },
    name: "a write's context is shortened by filling its gaps",
    find: '{ actor, runs: kept }',
    replace: '{ actor, runs: [kept[0], kept.at(-1)] }',
    checkers: ['contexts', 'write contexts', 'acknowledgements'],
  },
  {
    ...OF_WRITES,
    name: "a write's context covers only the write",
    find: 'addDots(covered, dots)',
    replace: 'addDots([], dots)',
    checkers: ['write contexts'],
    seedsMax: 10,
  },
  {
    ...{ ...OF_WRITES, ...IN_CHAINS },
    name: "a write's context is shortened by what the write has replaced",
    find: 'mayHaveValue || isBase || laterRuns - at / 2 <= LATEST_RUNS',
    replace: 'isBase',
    checkers: ['write contexts'],
  },
  {
    ...OF_WRITES,
    name: "a write's context covers the values and members that others have added",
    find: '!outlivesValue(sibling))',
    replace: '!outlivesValue(sibling)) return context; if (false)',
    scenario: 'a client removes, with the context of its write, a member that it has not seen',
    checkers: ['data types'],
    seedsMax: 1,
  },
  {
    ...OF_WRITES,
    name: "a write's context leaves out what only its coordinator has replaced",
    find: 'union(needed, unconfirmed)',
    replace: 'needed',
    features: ['chains'],
    checkers: ['resurrection'],
    seedsMax: 30,
  },
  {
    name: 'a read returns all gaps of one owner',
    rule: 'short-contexts',
    file: 'replication/coordinator/read/read-machine.js',
    find: 'runCount(context) > context.length + GAPS_MAX',
    replace: 'false',
    test: 'src/replication/coordinator/read/read-machine.test.ts',
  },
];
