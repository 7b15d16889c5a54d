/**
 * Every route and cluster command that may change data or metadata, and how a run shows that it has drawn it.
 * operation-coverage.test.ts compares these tables with the product's own, and test/simulator/runs/ordinary-seeds.test.ts
 * expects ordinary seeds to reach each state. Redis commands have a test of their own in `redis/`.
 */

import type { Command } from '../../../src/core/cluster/command.ts';
import type { KeyChange } from '../../../src/core/key-change.ts';
import { COMMAND_KINDS } from '../../../src/replication/membership/raft-group/command-codec.ts';

/** A state in the tally, or why no seed draws the operation. */
type Coverage = string | { readonly notDrawn: string };

export const storedState = (change: KeyChange): string =>
  `stored: ${change.kind === 'operate' ? change.operation.type : change.kind}`;

export function committedStates(command: Command): readonly string[] {
  const state = `committed: ${command.kind}`;
  if (command.kind === 'bucket' && command.merges && command.stage === undefined) return [state, `${state} merged`];
  return command.kind === 'access' || command.kind === 'stage' ? [state, `${state} ${command.change.kind}`] : [state];
}

const PIECE = {
  notDrawn: 'below HTTP it is the update of one key by a Redis command, as the workload `redis` sends them',
};
const DRAIN = { notDrawn: 'it stores nothing' };

/** By their `operationId` in the OpenAPI description: all routes but those with the method GET. */
export const ROUTES: Readonly<Record<string, Coverage>> = {
  putKey: 'stored: put',
  createKey: 'stored: put',
  touchKey: 'stored: touch',
  deleteKey: 'stored: delete',
  updateCounter: 'stored: counter',
  updateSet: 'stored: set',
  updateMap: 'stored: map',
  replaceCollection: PIECE,
  addToCollection: PIECE,
  runBatch: 'writes went as a batch',
  runTransaction: 'a transaction was committed',
  resumeChanges: 'feature: feeds',
  putBucket: 'committed: bucket',
  changeBucket: 'committed: bucket merged',
  deleteBucket: 'committed: deleteBucket',
  putSettings: 'committed: settings',
  stageChange: 'committed: stage',
  discardPlan: 'committed: discard',
  discardChange: { notDrawn: 'it is the command of `discardPlan`, for one change of a plan that has no effect yet' },
  applyPlan: 'committed: apply',
  createToken: 'committed: access add',
  revokeToken: 'committed: access remove',
  secureCluster: { notDrawn: 'it needs TLS between the nodes, which the simulated network lacks' },
  exceptOwner: {
    notDrawn: 'it gives up the writes of an owner that never returns; simulated ones return or are replaced',
  },
  pollChanges: 'feature: backups',
  unfollow: { notDrawn: 'it is the command `follow` without a follower, and only ends a warning' },
  beginDrain: DRAIN,
  cancelDrain: DRAIN,
};

/** The states by which seeds show that they draw all operations. */
export const OPERATION_STATES: readonly string[] = [
  ...Object.values(ROUTES).filter((coverage) => typeof coverage === 'string'),
  ...COMMAND_KINDS.map((kind) => `committed: ${kind}`),
];
