import type { Mutation } from './mutation.ts';

const COMMON = { checkers: ['redis'], features: ['redis'], seedsMax: 40 } as const;

export const REDIS_MUTATIONS: readonly Mutation[] = [
  {
    ...COMMON,
    name: 'a Redis move reports no change although its copy stays',
    rule: 'linearizable-commands',
    file: 'server/redis/procedures/moves.js',
    find: '? moved.reply : NOT_UNDONE',
    replace: '? moved.reply : moved.reply',
    seedsMax: 100,
  },
  {
    ...COMMON,
    name: 'a Redis move removes a source that has changed',
    rule: 'linearizable-commands',
    file: 'server/redis/procedures/moves.js',
    find: 'moved.source, ifUnchanged(source))',
    replace: 'moved.source)',
  },
  {
    ...COMMON,
    name: 'a Redis command that has changed some of its keys is rejected',
    rule: 'linearizable-commands',
    file: 'server/redis/keys/key-plan.js',
    find: 'replies.some(mayHaveChanged)',
    replace: 'false',
    features: ['redis', 'cut', 'crash'],
    seedsMax: 100,
  },
  {
    ...COMMON,
    name: 'a Redis WATCH misses the deletion of its bucket',
    rule: 'bucket-stays-deleted',
    file: 'server/redis/keys/watched-key.js',
    find: 'state.hasValue ? undefined : found.quorum.epoch',
    replace: 'undefined',
  },
  {
    ...COMMON,
    name: 'a Redis WATCH misses a key that was created and deleted',
    rule: 'floor-before-forgetting',
    file: 'core/condition.js',
    find: 'if (lastWrite === undefined)',
    replace: 'if (!hasValue)',
  },
  {
    ...COMMON,
    name: "Redis reads go by their node's own clock",
    rule: 'linearizable-commands',
    file: 'admin/local-api.js',
    find: 'Math.floor(this.deps.peerClocks.nowMs())',
    replace: 'this.deps.clock.wallMs()',
    features: ['redis', 'clock'],
  },
];
