import type { Mutation } from './mutation.ts';

const SYNC = {
  rule: 'current-view-first',
  file: 'replication/membership/property-sync.js',
  test: 'test/integration/membership/property-sync.test.ts',
};

const STRICT = { rule: 'strict-buckets', test: 'test/integration/buckets/strict-buckets.test.ts' };

/** Requests after a change of bucket properties. */
export const PROPERTY_MUTATIONS: readonly Mutation[] = [
  {
    ...SYNC,
    name: 'a change of properties is acknowledged before the members have applied it',
    find: 'this.confirmAtLeader()',
    replace: 'Promise.resolve([])',
  },
  {
    ...SYNC,
    test: 'test/integration/membership/unconfirmed-members.test.ts',
    name: 'a member confirms a change that it has only heard of',
    find: 'this.epoch >= epoch',
    replace: 'true',
  },
  {
    ...SYNC,
    name: 'a node that hears no leader trusts its properties',
    find: 'nowMs < this.leaseEndMs && ',
    replace: '',
  },
  {
    ...SYNC,
    name: 'a lease counts from the arrival of a heartbeat',
    find: 'detector.inContactMs(id)',
    replace: 'detector.heardMs(id) ?? -Infinity',
  },
  {
    ...SYNC,
    name: 'a node ignores the later properties of its peers',
    find: 'this.fetched = reply.later;',
    replace: '',
  },
  {
    ...SYNC,
    name: 'a request whose timer fires early begins under unconfirmed properties',
    file: 'replication/coordinator/outdated-view.js',
    find: '!isCurrent || ',
    replace: '',
  },
  {
    ...STRICT,
    name: 'a write counts fallbacks in a strict bucket',
    file: 'replication/coordinator/write/eventual-writes.js',
    find: 'isSloppyBucket(view.state, bucket)',
    replace: 'true',
  },
  {
    ...STRICT,
    name: 'a read counts fallbacks in a strict bucket',
    file: 'replication/coordinator/read/eventual-reads.js',
    find: 'isSloppyBucket(target.view.state, request.bucket)',
    replace: 'true',
  },
  {
    ...STRICT,
    test: 'test/integration/listings/listing-quorum.test.ts',
    name: 'a listing of a strict bucket is complete with one owner',
    file: 'features/listings/key-search.js',
    find: 'isSloppyBucket(state, bucket)',
    replace: 'true',
  },
  {
    ...STRICT,
    name: 'requests count fallbacks in a strict cluster',
    file: 'core/cluster/bucket-properties.js',
    find: ' ?? settings.sloppy ?? false',
    replace: ' ?? true',
  },
];
