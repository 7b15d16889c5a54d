import { withBackups } from '../workloads/backups/backup-plan.ts';
import { drawIncrements } from '../workloads/bounded-counters.ts';
import { drawWaves, withSteadyClocks } from '../workloads/churn.ts';
import { drawLinearizableOperations } from '../workloads/linearizable-keys.ts';
import { drawDocumentCalls } from '../workloads/patched-documents.ts';
import { withRedis } from '../workloads/redis/redis-plan.ts';
import { withAdministration } from '../workloads/settings/admin-plan.ts';
import { withDeletions } from '../workloads/settings/deletion-plan.ts';
import { withChangesDuringAbsences, withPropertyChanges } from '../workloads/settings/property-plan.ts';
import { withSessions, withSessionsAcrossAbsences } from '../workloads/settings/session-plan.ts';
import { drawBucketOperations } from '../workloads/special-buckets.ts';
import { withTransactions } from '../workloads/transactions/transaction-plan.ts';
import { drawTypedOperations } from '../workloads/typed-operations.ts';
import { roll } from '../world/chance.ts';
import { withChains } from './chain-plan.ts';
import { withCollections, withQuota, withSlowReaders } from './collection-plan.ts';
import { drawFaults } from './draw-faults.ts';
import { withHosts } from './draw-hosts.ts';
import { withMemberChanges } from './draw-member-changes.ts';
import { drawOperations } from './draw-operations.ts';
import { drawShape } from './draw-shape.ts';
import { withLateViews } from './late-views.ts';
import { withLongFaults } from './long-faults.ts';
import type { Plan } from './plan.ts';
import { withShortLifetimes } from './short-lifetimes.ts';
import { drawFeatures, type Feature, type Features } from './swarm.ts';

/** What features add to a plan, in the order in which they do so. */
type Additions = Partial<Record<Feature, (plan: Plan) => Plan>>;

const WORKLOADS: Additions = {
  collections: withCollections,
  quotas: withQuota,
  'slow-readers': withSlowReaders,
  redis: withRedis,
  touches: withSessions,
  'bucket-settings': withPropertyChanges,
  'bucket-deletions': withDeletions,
  'cluster-settings': withAdministration,
  feeds: (plan) => ({ ...plan, feedReaders: 2 }),
  'special-buckets': (plan) => ({ ...plan, bucketOperations: drawBucketOperations(plan) }),
  crdts: (plan) => ({
    ...plan,
    shape: { ...plan.shape, splicedBytes: Math.floor(1000 * roll(plan.seed, 331)) },
    typedOperations: drawTypedOperations(plan),
  }),
  linearizable: (plan) => ({
    ...plan,
    agreedOperations: drawLinearizableOperations(plan),
    increments: drawIncrements(plan),
  }),
  patches: (plan) => ({ ...plan, documentCalls: drawDocumentCalls(plan) }),
  transactions: withTransactions,
  churn: (plan) => ({ ...plan, shape: withSteadyClocks(plan.shape), waves: drawWaves(plan) }),
};

/** These extend or rearrange the requests and faults that are there. */
const REARRANGEMENTS: Additions = {
  chains: withChains,
  hosts: withHosts,
  'member-changes': withMemberChanges,
  'late-views': withLateViews,
  backups: withBackups,
  'long-faults': withLongFaults,
  touches: withSessionsAcrossAbsences,
  'bucket-settings': withChangesDuringAbsences,
  'short-lifetimes': withShortLifetimes,
};

/** The plan of an ordinary run. For `wanted`, see {@link drawFeatures}. */
export function drawPlan(seed: number, wanted?: readonly Feature[]): Plan {
  const features = drawFeatures(seed, wanted);
  const empty: Plan = {
    seed,
    features: [...features],
    shape: drawShape(seed, features),
    healMs: Math.round(4000 + 10_000 * roll(seed)) + (features.has('voter-deaths') ? 30_000 : 0),
    operations: [],
    faults: [],
    feedReaders: 0,
    hasLastingLinks: true,
  };
  const plan = added(empty, WORKLOADS, features);
  const faults = [...plan.faults, ...drawFaults(plan, features)];
  const complete = added({ ...plan, operations: drawOperations(plan, features), faults }, REARRANGEMENTS, features);
  return complete.shape.isStrict && !features.has('cluster-settings') ? withDefaultQuorums(complete) : complete;
}

/** Clients that set nothing are judged as those that ask for strict quorums. */
function withDefaultQuorums(plan: Plan): Plan {
  return { ...plan, operations: plan.operations.map((one) => ({ ...one, sloppy: false, omitsSloppy: true })) };
}

function added(plan: Plan, additions: Additions, features: Features): Plan {
  return Object.entries(additions).reduce(
    (last, [name, add]) => (features.has(name as Feature) ? add(last) : last),
    plan,
  );
}
