/// <reference types="node" preserve="true" />
/** The exports of the package `quorate`: the client, its error and helpers, and the types of all parameters and results. */

export type {
  BucketsView,
  CatchUpView,
  ClusterView,
  DeletionView,
  DrainView,
  EffectiveProperties,
  KeyPlacement,
  NewToken,
  PlanView,
  RingView,
  TokenRights,
  TokensView,
  TokenView,
  TransfersView,
} from './admin/api.ts';
export type { HealthView } from './admin/health/health.ts';
export type { NodesView } from './admin/node-states.ts';
export type { QuorumAim, QuorumRow, QuorumSetting, QuorumsView } from './admin/quorums-view.ts';
export type { RequestsView } from './admin/request-history.ts';
export type { LoadRates, TopView } from './admin/top/top-view.ts';
export type { Bucket, ConfigureOptions } from './client/admin/bucket.ts';
export type { AskedRights, BucketsOptions, ClusterChange } from './client/admin/cluster-admin.ts';
export type { BucketChanges } from './client/admin/property-change.ts';
export type {
  ApplyOptions,
  BatchOptions,
  ChangesOptions,
  ClientOptions,
  DeleteOptions,
  DeletePrefixOptions,
  GetTogetherOptions,
  KeysOptions,
  ListOptions,
  PatchOptions,
  PostOptions,
  PutOptions,
  ReadOptions,
  SignalOption,
  TouchOptions,
  TransactionOptions,
  UpdateOptions,
} from './client/calls/call-options.ts';
export { ClientError, type ProblemFields } from './client/client-error.ts';
export type { DegradeOptions } from './client/degrade/degrade-options.ts';
export {
  type BatchItem,
  type BatchResult,
  type FailedResult,
  throwIfFailed,
} from './client/many-keys/batch.ts';
export type { FeedEvent, KeyChange } from './client/many-keys/change-feed.ts';
export type { ListedEntry, ListPage } from './client/many-keys/listing.ts';
export type { ChangeFeed } from './client/many-keys/start-feed.ts';
export type {
  BucketAndKey,
  CheckedResult,
  CounterResult,
  LostResult,
  ReadResults,
  TransactionItem,
  TransactionResult,
  TransactionResults,
} from './client/many-keys/transaction.ts';
export { QuorateClient } from './client/quorate-client.ts';
export { DELETE, UNCHANGED, type UpdateFunction, type UpdateResult } from './client/update/update-key.ts';
export type { Collection, Piece, PieceOptions, ReadPiece } from './client/values/collection.ts';
export type {
  Counter,
  FieldMap,
  FieldUpdate,
  FieldUpdateOf,
  IncrementOptions,
  MergedKey,
  MergedReadOptions,
  OperationOptions,
  TextSet,
} from './client/values/crdts.ts';
export type { MergePatch, PatchOperation, PatchResult } from './client/values/patches.ts';
export type {
  AnswerFacts,
  Content,
  MissingResult,
  PostResult,
  ReadResult,
  Sibling,
  SiblingsResult,
  ValueResult,
  WriteResult,
  WrittenResult,
} from './client/values/results.ts';
export type { StoredValue } from './client/values/stored-value.ts';
export type { QuorumLevel } from './core/quorum/quorum-spec.ts';
export type { WriteOutcome } from './platform/contracts/errors.ts';
export type { Accuracy, BucketUsage, UsageOfBucket } from './replication/coordinator/api.ts';
