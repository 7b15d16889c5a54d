import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { ClusterAccess } from '../../core/cluster/access.ts';
import type { Member } from '../../core/cluster/cluster-state.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { Logger, PeerKey } from '../../platform/contracts/ports.ts';
import { NO_CLUSTER, RUN_ID_BYTES } from '../../platform/rpc/transport/handshake.ts';
import { identifyPeer } from '../../platform/rpc/transport/identify-peer.ts';
import { readClusterSecret } from '../../platform/system/cluster-secret.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { systemClock } from '../../platform/system/system-clock.ts';
import { systemRandom } from '../../platform/system/system-random.ts';
import { SurvivingFolder } from '../../replication/recovery/surviving-folder.ts';
import { JOIN_MARKER } from '../../storage/join-marker.ts';
import { openStoreFolder, withFolderErrors } from '../../storage/store-folder.ts';
import { localConfig } from '../cluster-file.ts';
import { EXIT } from '../exit-codes.ts';
import { confirm, print, say, sayLogLine } from '../terminal.ts';
import { restoredTokensNotice } from './restored-tokens.ts';

export interface RecoverOptions {
  /** The data folder of a remaining member, whose node must not be running. */
  readonly data: string;
  /** The cluster file with the secret of a secured cluster. Default: that of {@link localConfig}. */
  readonly config?: string;
  readonly withoutTokens?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
}

const TIMEOUT_MS = 2000;

/**
 * Bootstraps the metadata group again from a data folder, after confirmation, when its majority is lost for good.
 * Errors: FatalError if the folder cannot be used, or there still is a majority.
 */
export async function recover({ data, config, withoutTokens, yes, json }: RecoverOptions): Promise<number> {
  const explain = json ? (text: string) => process.stderr.write(text) : print;
  // Checked first, because opening a store creates its folder.
  if (!existsSync(join(data, 'state'))) throw new FatalError(`${data} is not the data folder of a node`, 2);
  const { checksum32 } = await loadHashes();
  const store = await openStoreFolder({ folder: data, clock: systemClock, logger: onStderr, checksum32, failed });
  try {
    const left = await withFolderErrors(data, () => new SurvivingFolder(store));
    await checkMajorityIsLost(left, left.state.access.isClosed ? keysNamedBy(config) : []);
    const access = { ...left.state.access, ...(withoutTokens && { tokens: [] }) };
    await explain(announcement(data, left, access));
    if (!yes && !(await confirm('\nBootstrap a new metadata group?', json ? process.stderr : process.stdout))) {
      say('nothing was changed');
      return EXIT.error;
    }
    const recovery = await left.bootstrap(systemRandom(), systemClock.wallMs(), access);
    await explain(nextSteps(left, recovery));
    const members = left.state.members.map(({ id }) => id);
    if (json) await print(`${JSON.stringify({ node: left.identity.node, recovery, members })}\n`);
    return EXIT.ok;
  } finally {
    await store.close();
  }
}

/** With a majority nothing is lost, and recovery would replace the running members by a group with older state. */
async function checkMajorityIsLost({ identity, state }: SurvivingFolder, keys: readonly PeerKey[]): Promise<void> {
  const { cluster, node } = identity;
  const { clusterId } = state;
  const clusterIdentity = { clusterId, recoveries: identity.recoveries ?? [] };
  const runId = systemRandom().bytes(RUN_ID_BYTES);
  const self = { cluster, node, runId, ...NO_CLUSTER, clusterIdentity };
  const caller = { self, clock: systemClock, keys, isSecured: keys.length > 0 };
  const voters = state.members.filter(({ raft }) => state.metadata.voters.includes(raft));
  const isThere = async ({ id, host, rpc }: Member): Promise<boolean> => {
    if (id === node) return true;
    const there = await identifyPeer({ host, port: rpc }, id, caller, TIMEOUT_MS);
    if (there === undefined || there === 'silent') return false;
    return there.clusterIdentity.clusterId === clusterId && there.clusterIdentity.recoveries !== undefined;
  };
  const replies = await Promise.all(voters.map(isThere));
  const reachable = voters.filter((_, i) => replies[i]);
  const running = reachable.filter(({ id }) => id !== node);
  if (running.length === 0 || reachable.length <= voters.length / 2) return;
  const why = `${names(running)} still run: with ${node} they are a majority of the metadata group`;
  throw new FatalError(`${why}, and there is nothing to recover. Start ${node}`);
}

/** Nodes of a secured cluster respond only to peers with the secret. Errors: {@link FatalError} (2). */
function keysNamedBy(file: string | undefined): readonly PeerKey[] {
  const { secret } = localConfig(file).config;
  if (secret !== undefined) return readClusterSecret(secret).peerKeys;
  throw new FatalError('the cluster is secured: name a cluster.yaml that has its `secret` with --config', 2);
}

function announcement(data: string, { identity, state, last }: SurvivingFolder, access: ClusterAccess): string {
  const { node, cluster } = identity;
  const { members, ownership, clusterId } = state;
  const others = members.filter(({ id }) => id !== node);
  const number = members.find(({ id }) => id === node)?.number;
  const held = ownership.filter(({ owners }) => owners.some((owner) => owner === number)).length;
  return `${data} is the data folder of ${node} in cluster ${cluster} (${clusterId}).
Its record of the cluster ends with term ${last.term}, entry ${last.index}. Of several surviving folders, use the one with the highest term, and of those the one with the highest entry.

What will be done:
- A new metadata group starts with ${node} alone.${others.length === 0 ? '' : ` ${names(others)} join it when they start, with their surviving data.`}
- The cluster keeps its id, its secret, its members, its settings and the owners of its partitions. No value is changed or removed.

What may be missing afterwards:
- Writes that only lost folders had. Writes acknowledged with w=all are on every surviving owner.
- Partitions without a surviving owner. ${node} has ${held} of ${ownership.length}.
- Changes of settings, buckets and tokens that the lost majority made after the entry above.

Do this only if a majority of ${names(members)} is lost for good. If it returns, it is locked out, and its nodes join the new group.
${restoredTokensNotice(access, 'recover')}`;
}

function nextSteps({ identity, state }: SurvivingFolder, recovery: number): string {
  const others = state.members.filter(({ id }) => id !== identity.node);
  const rest = `Then start ${names(others)}: with their surviving data folders, or with empty ones.
If no node that created the cluster has its folder, first put an empty file named \`${JOIN_MARKER}\` into each empty folder. Otherwise those nodes create a new, empty cluster.
${identity.node} serves a partition once it has resynced with all its other owners. If one will never return:
  quorate catch-up --except ID --url HOST:PORT
`;
  return `\nThe new metadata group is ready (recovery ${recovery}). Start ${identity.node}.\n${others.length === 0 ? '' : rest}`;
}

const names = (members: readonly Member[]): string => members.map(({ id }) => id).join(', ');

const onStderr: Logger = { debug: () => {}, info: () => {}, warn: sayLogLine, error: sayLogLine };

function failed(error: Error): never {
  say(error.message);
  process.exit(EXIT.error);
}
