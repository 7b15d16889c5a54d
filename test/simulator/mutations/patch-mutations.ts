import type { Mutation } from './mutation.ts';

const DRAWN = { rule: 'atomic-updates', checkers: ['agreement'], features: ['patches'], seedsMax: 40 } as const;
const BOUNDED = { rule: 'bounded-patches', test: 'test/integration/linearizable/patches.test.ts' } as const;

export const PATCH_MUTATIONS: readonly Mutation[] = [
  {
    name: 'the retry of a patch returns the value of a later write',
    file: 'features/linearizable/requests/patches.js',
    find: ' && sameDot(found.dot, written.dot)',
    replace: '',
    ...DRAWN,
  },
  {
    name: 'a patch that leaves the value as it is writes nothing, and so leaves no receipt',
    file: 'features/linearizable/paxos/patch-update.js',
    find: "change: { kind: 'put', value, contentType, meta }",
    replace: "change: value.equals(before.value) ? undefined : { kind: 'put', value, contentType, meta }",
    ...DRAWN,
    checkers: ['agreement', 'crash'],
  },
  {
    name: 'a patch goes on after an operation has failed',
    file: 'core/patches/apply-patch.js',
    find: 'if (reason !== undefined)',
    replace: 'if (reason !== undefined && operation !== 1)',
    ...DRAWN,
  },
  {
    name: 'a round takes any number of patches of a large value',
    file: 'features/linearizable/proposer/key-queues.js',
    find: ' || patchedBytes >= ROUND_PATCH_BYTES',
    replace: '',
    ...BOUNDED,
  },
  {
    name: 'a hedge that finds a patch overwritten does not wait for its value',
    file: 'features/linearizable/requests/request-machine.js',
    find: 'return this.lacksPatchedValue(write, current);',
    replace: 'return false;',
    ...BOUNDED,
    rule: 'atomic-updates',
  },
  {
    name: 'a proposer that was preempted forgets the value of its patch',
    file: 'features/linearizable/paxos/updates.js',
    find: 'update.patch && written.version',
    replace: 'undefined',
    ...BOUNDED,
    rule: 'atomic-updates',
  },
  {
    name: 'patches of large values do not wait for the tick budget',
    file: 'features/linearizable/proposer/patches-ahead.js',
    find: 'bytes += next.value;',
    replace: '',
    ...BOUNDED,
  },
];
