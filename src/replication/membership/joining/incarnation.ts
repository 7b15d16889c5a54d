import { type Actor, actorOf } from '../../../core/causality/dot.ts';
import type { ClusterState } from '../../../core/cluster/cluster-state.ts';
import { invariant } from '../../../core/invariant.ts';
import { FatalError, StoreError } from '../../../platform/contracts/errors.ts';
import { sleep } from '../../../platform/contracts/ports.ts';
import type { MetadataGroup } from '../raft-group/metadata-group.ts';
import type { JoinDeps } from './join-cluster.ts';
import { upgradeObstacle } from './skipped-release.ts';

export interface Incarnation {
  readonly actor: Actor;
  /** The nonce of this start: the session of its proposals. */
  readonly start: string;
  /** Includes all that was committed before the incarnation. */
  readonly state: ClusterState;
}

const PROPOSE_MS = 5000;
const RETRY_MS = 100;

/**
 * Requests an incarnation (the right to write) for this start from the metadata group, until it is granted or finally
 * rejected (rule loss-is-noticed). Undefined if the group has stopped, or a later data folder has the latest
 * incarnation. Errors: FatalError if it is rejected for another reason.
 */
export async function requestIncarnation(
  { self, protocol, config, folder, clock, logger, removedError }: JoinDeps,
  group: MetadataGroup,
): Promise<Incarnation | undefined> {
  const own = config.nodes.find(({ id }) => id === self);
  if (own === undefined) throw new FatalError(`${self} is not in the configuration`, 2);
  const addresses = { host: own.host, http: own.http, rpc: own.rpc };
  const store = folder.id;
  // The node may have closed its store by now.
  if (group.isStopped) return undefined;
  const { start, attempts } = await folder.beginStart();
  while (!group.isStopped) {
    try {
      const result = await group.propose(
        { kind: 'grant', member: self, store, start, attempts, addresses, protocol },
        PROPOSE_MS,
      );
      if (result.kind === 'granted') {
        await folder.recordIncarnation(start, result.grant);
        await waitForUpgrades({ clock, logger }, group);
        // If the folder was dropped from the group meanwhile, the incarnation is void.
        if (group.isStopped) return undefined;
        const state = group.currentState;
        const member = state?.members.find(({ id }) => id === self);
        invariant(state !== undefined && member !== undefined, 'a grant goes to a member');
        return { actor: actorOf(member.number, result.grant), start, state };
      }
      if (result.kind === 'refused' && result.reason === 'restored') return undefined;
      if (result.kind === 'refused' && (result.reason === 'unknown-member' || result.reason === 'removed'))
        throw removedError();
      if (result.kind === 'refused' && result.reason !== 'no-cluster')
        throw new FatalError(`the metadata group refuses ${self} the right to write: ${result.detail}`);
    } catch (error) {
      if (!(error instanceof StoreError && error.code === 'no-leader')) throw error;
      if (!group.isStopped) logger.warn({ reason: error.message }, 'no incarnation to coordinate writes yet');
    }
    await sleep(clock, RETRY_MS);
  }
  return undefined;
}

/**
 * Waits until all members can work with this node's writes. The incarnation comes first, because it records the release
 * of this node: otherwise nodes that are upgraded together would wait for each other.
 */
async function waitForUpgrades(
  { clock, logger }: Pick<JoinDeps, 'clock' | 'logger'>,
  group: MetadataGroup,
): Promise<void> {
  const obstacle = () => group.currentState && upgradeObstacle(group.currentState);
  const first = obstacle();
  if (first === undefined) return;
  logger.warn({ action: first.action }, `this node coordinates no writes yet: ${first.problem}`);
  while (!group.isStopped && obstacle() !== undefined) await sleep(clock, RETRY_MS);
}
