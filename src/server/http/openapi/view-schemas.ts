/** The responses of the admin routes. The comments of their types, and so the client reference, explain the fields. */

import { z } from 'zod';
import type {
  BucketsView,
  CatchUpView,
  ClusterView,
  DeletionView,
  DrainView,
  EffectiveProperties,
  HintsView,
  Holding,
  KeyPlacement,
  NewToken,
  PlanView,
  PlanWarning,
  RingView,
  TokenRights,
  TokensView,
  TokenView,
  TransfersView,
} from '../../../admin/api.ts';
import type { HealthView } from '../../../admin/health/health.ts';
import type { NodeState, NodesView } from '../../../admin/node-states.ts';
import type { Percentiles, QuorumRow, QuorumsView } from '../../../admin/quorums-view.ts';
import type { RequestSteps, RequestsView } from '../../../admin/request-history.ts';
import type { SyncView } from '../../../admin/sync-view.ts';
import type { ThrottledFlow } from '../../../admin/throttled-flows.ts';
import type { TopView } from '../../../admin/top/top-view.ts';
import type { BucketProperties } from '../../../core/cluster/bucket-properties.ts';
import type { StagedChange } from '../../../core/cluster/cluster-state.ts';
import { LEVEL_WORDS, type QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import type { BucketUsage, UsageOfBucket } from '../../../replication/coordinator/api.ts';
import { STAGED_CHANGE } from '../admin/cluster-routes.ts';
import { EXPLANATION } from './explanation-schemas.ts';
import { objectOf, schemaOf } from './schema-of.ts';

const text = z.string();
const texts = z.array(text);
const int = z.int();
const number = z.number();
const time = z.string().meta({ format: 'date-time' });

export const QUORUM_LEVEL = schemaOf<QuorumLevel>()('QuorumLevel', z.union([int.min(1), z.enum(LEVEL_WORDS)]));

const properties = z.object({
  r: QUORUM_LEVEL,
  w: QUORUM_LEVEL,
  writeR: QUORUM_LEVEL.optional(),
  sloppy: z.boolean().optional(),
  conflict: z.enum(['siblings', 'lww', 'refuse']),
  ttl: text.optional(),
  valueBytes: int,
  quotaBytes: int.optional(),
});
const deletion = z.object({ deleting: z.literal(true).optional(), waitsFor: texts.optional() });
const usage = z.object({ bucket: text, keys: int, bytes: int, accuracy: z.enum(['exact', 'approximate', 'partial']) });

export const DELETION = schemaOf<DeletionView>()('DeletionView', deletion);
export const USAGE = schemaOf<UsageOfBucket>()('UsageOfBucket', usage.extend({ missingPartitions: int }));

export const EFFECTIVE_PROPERTIES = schemaOf<EffectiveProperties>()(
  'EffectiveProperties',
  properties.extend(deletion.shape),
);
const BUCKET_PROPERTIES = schemaOf<BucketProperties>()('BucketProperties', properties.partial());

export const BUCKETS = objectOf<BucketsView>()('BucketsView', {
  buckets: z.array(z.object({ bucket: text, properties: BUCKET_PROPERTIES })),
  others: texts,
  complete: z.boolean(),
  deleting: texts.optional(),
  converting: texts.optional(),
  usage: z.array(schemaOf<BucketUsage>()('BucketUsage', usage)).optional(),
  missingPartitions: int.optional(),
  next: text.optional(),
});

const rights = z.object({ read: texts, write: texts, metrics: z.boolean(), admin: z.boolean() });
const token = rights.extend({ name: text, id: text });

export const TOKENS = objectOf<TokensView>()('TokensView', {
  tokens: z.array(schemaOf<TokenView>()('TokenView', token)),
});
export const NEW_TOKEN = schemaOf<NewToken>()('NewToken', token.extend({ token: text }));

const STAGED_CHANGES = z.array(schemaOf<StagedChange>()('StagedChange', STAGED_CHANGE));

const CLIENT_ADDRESS = z.object({ host: text, http: int });

const MEMBER = objectOf<ClusterView['members'][number]>()('Member', {
  id: text,
  number: int.nullable(),
  zone: text,
  machine: text,
  weight: number,
  host: text,
  http: int,
  rpc: int,
  announced: CLIENT_ADDRESS.optional(),
  internal: CLIENT_ADDRESS.optional(),
  state: z.enum(['active', 'joining', 'leaving', 'down', 'waiting']),
  seenAs: z.enum(['up', 'suspect', 'down']),
  trouble: z.enum(['paused', 'busy', 'slow-disk', 'slow-network', 'receives-nothing', 'sends-nothing']).optional(),
});

export const CLUSTER = objectOf<ClusterView>()('ClusterView', {
  creation: text.optional(),
  cluster: text,
  epoch: int,
  leader: text.nullable(),
  n: int,
  partitions: int,
  settings: z.object({
    r: QUORUM_LEVEL,
    w: QUORUM_LEVEL,
    sloppy: z.boolean().optional(),
    durability: z.enum(['flush', 'os']),
  }),
  localQuorums: z.literal(true).optional(),
  members: z.array(MEMBER),
  staged: STAGED_CHANGES,
  sharedMachines: z.object({ partitions: int, withoutQuorum: int, hasMixedZones: z.boolean() }).optional(),
  access: z.object({ closed: z.boolean(), waitsFor: texts }).optional(),
  processes: texts.optional(),
  rights: schemaOf<TokenRights>()('TokenRights', rights).optional(),
  problems: texts,
});

export const HEALTH = objectOf<HealthView>()('HealthView', {
  node: text,
  epoch: int,
  status: z.enum(['ok', 'degraded', 'failing']),
  summary: text,
  problems: z.array(z.object({ problem: text, effect: text, action: text })),
});

const NODE_STATE = objectOf<NodeState>()('NodeState', {
  node: text,
  requestsPerS: number,
  cpu: number.nullable(),
  memoryBytes: number.nullable(),
  objects: int,
  dataBytes: number,
  diskFreeBytes: number.nullable(),
  diskBytes: number.nullable(),
  hints: int,
  retention: z.object({ keys: int, bytes: int, members: z.array(z.object({ node: text, hintBytes: int })) }).optional(),
  largePartition: z.object({ partition: int, owners: texts, bytes: int, typicalBytes: int, bucket: text }).optional(),
  divergentPartitions: int,
  catchingUp: int,
  uptimeS: number,
  version: text,
  secrets: texts.optional(),
});

export const NODES = objectOf<NodesView>()('NodesView', {
  nodes: z.array(z.union([NODE_STATE, z.object({ node: text, failed: text })])),
});

export const RING = objectOf<RingView>()('RingView', {
  epoch: int,
  partitions: z.array(z.object({ partition: int, owners: texts, next: texts.nullable() })),
});

export const KEY_PLACEMENT = objectOf<KeyPlacement>()('KeyPlacement', {
  epoch: int,
  partition: int,
  owners: texts,
  preferenceList: texts,
});

const beforeAndAfter = <Schema extends z.ZodType>(schema: Schema) => z.object({ before: schema, after: schema });
const HOLDING = schemaOf<Holding>()('Holding', z.object({ partitions: int, share: number }));

const PLAN_WARNING = objectOf<PlanWarning>()('PlanWarning', {
  code: z.enum([
    'impossible',
    'quorum-above-n',
    'quorums-apart',
    'dead-is-up',
    'leaving-is-down',
    'joining-is-down',
    'owner-is-down',
    'quorum-loss',
    'already-changing',
    'size-unknown',
    'disk-space',
  ]),
  detail: text,
  prevents: z.boolean(),
  bucket: text.optional(),
});

export const PLAN = objectOf<PlanView>()('PlanView', {
  epoch: int,
  changes: STAGED_CHANGES,
  moves: z.array(z.object({ partition: int, from: texts, to: texts, bytes: number.nullable() })),
  bytes: number,
  space: z.record(text, z.object({ neededBytes: number, availableBytes: number.nullable() })),
  balance: z.record(text, beforeAndAfter(HOLDING)),
  zones: z.record(text, beforeAndAfter(HOLDING)),
  spread: beforeAndAfter(int),
  machines: beforeAndAfter(int),
  warnings: z.array(PLAN_WARNING),
});

export const TRANSFERS = objectOf<TransfersView>()('TransfersView', {
  transfers: z.array(
    z.object({
      partition: int,
      from: text.nullable(),
      to: text.nullable(),
      bytes: number.nullable(),
      doneBytes: number,
      bytesPerSecond: number,
      waitsFor: text.nullable(),
    }),
  ),
});

const PERCENTILES = schemaOf<Percentiles>()('Percentiles', z.object({ p50Ms: number, p99Ms: number }));

const QUORUM_ROW = objectOf<QuorumRow>()('QuorumRow', {
  r: int,
  w: int,
  sloppy: z.literal(false).optional(),
  read: PERCENTILES,
  write: PERCENTILES,
  survives: z.object({ reads: int, writes: int }),
  stale: z.array(z.object({ afterMs: number, probability: number, writtenBack: number })),
});

export const QUORUMS = objectOf<QuorumsView>()('QuorumsView', {
  node: text,
  n: int,
  model: z.literal('store'),
  samples: int,
  runs: int,
  rows: z.array(QUORUM_ROW),
  waitsFor: texts,
  aim: z
    .object({ stale: number, afterMs: number, readsMs: number, writesMs: number, survives: int })
    .partial()
    .optional(),
  best: z
    .object({ r: int, w: int, sloppy: z.literal(false).optional() })
    .nullable()
    .optional(),
});

const latencies = z.array(number.nullable());
const REQUEST_STEPS = objectOf<RequestSteps>()('RequestSteps', {
  count: z.array(int),
  errors: z.array(int),
  p50Ms: latencies,
  p99Ms: latencies,
});

const THROTTLED_FLOW = objectOf<ThrottledFlow>()('ThrottledFlow', {
  bucket: text,
  kind: z.enum(['keys', 'large-values', 'listings', 'batches', 'snapshots']),
  delayed: int,
  rejected: int,
  longestWaitMs: number,
  lastAt: time,
});

const RATES = { readsPerS: number, writesPerS: number, bytesPerS: number, errorsPerS: number, share: number };

export const TOP = objectOf<TopView>()('TopView', {
  seconds: number,
  total: z.object(RATES),
  buckets: z.array(z.object({ bucket: text, ...RATES })),
  keys: z.array(z.object({ bucket: text, key: text, ...RATES })),
  prefixes: z.array(z.object({ bucket: text, prefix: text, ...RATES })),
  clients: z.array(z.object({ client: text, ...RATES })),
  missing: z.array(z.object({ node: text, failed: text })),
});

export const REQUESTS = objectOf<RequestsView>()('RequestsView', {
  node: text,
  from: time,
  stepS: number,
  reads: REQUEST_STEPS,
  writes: REQUEST_STEPS,
  slow: z.array(
    z.object({
      at: time,
      kind: z.enum(['read', 'write']),
      bucket: text,
      key: text,
      ms: number,
      outcome: text,
      explain: EXPLANATION.optional(),
    }),
  ),
  slowBulk: z.array(
    z.object({
      at: time,
      kind: z.enum(['listing', 'batch', 'transaction']),
      bucket: text,
      prefix: text.optional(),
      items: int,
      ms: number,
      outcome: text,
    }),
  ),
  throttled: z.array(THROTTLED_FLOW),
});

export const SYNC = objectOf<SyncView>()('SyncView', {
  node: text,
  oldestMs: number.nullable(),
  unheard: int,
  partitions: z.array(z.object({ partition: int, peer: text, missingHere: int, missingThere: int, forMs: number })),
});

export const HINTS = objectOf<HintsView>()('HintsView', {
  bytes: int,
  bytesMax: int,
  refused: int,
  damaged: int,
  targets: z.array(z.object({ target: text, count: int, bytes: int, oldestMs: number })),
});

export const CATCH_UP = objectOf<CatchUpView>()('CatchUpView', {
  node: text,
  partitions: z.array(z.object({ partition: int, waitsFor: texts })),
  repairs: z.array(z.object({ node: text, waitsFor: texts })).optional(),
  excepted: texts,
});

export const DRAIN = objectOf<DrainView>()('DrainView', {
  node: text,
  draining: z.boolean(),
  waitsFor: texts,
  withoutQuorum: int.optional(),
});
