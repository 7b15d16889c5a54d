import type { Mutation } from './mutation.ts';

const SYNC = {
  rule: 'current-view-first',
  file: 'membership/property-sync.js',
  test: 'test/integration/membership/property-sync.test.ts',
};

/** Requests after a change of bucket properties. */
export const PROPERTY_MUTATIONS: readonly Mutation[] = [
  {
    ...SYNC,
    name: 'a change of properties is acknowledged before the members have applied it',
    find: 'void this.confirmAtLeader()',
    replace: 'void Promise.resolve()',
  },
  {
    ...SYNC,
    name: 'a node that hears no leader trusts its properties',
    find: 'nowMs < this.trustedUntilMs && ',
    replace: '',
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
    file: 'coordinator/outdated-view.js',
    find: '!isCurrent || ',
    replace: '',
  },
];
