/** The cluster that `quorums` and `staleness` measure: a running one, or their own with delays between its nodes. */

import { randomBytes } from 'node:crypto';
import { onStopSignal } from '../../src/cli/process-signals.ts';
import { ClientError } from '../../src/client/client-error.ts';
import { QuorateClient } from '../../src/client/quorate-client.ts';
import { credentialsOf } from '../../src/client/requests/credentials.ts';
import { fetchRing } from '../../src/client/routing/ring-router.ts';
import { messageOf } from '../../src/platform/contracts/errors.ts';
import type { LocalCluster, LocalClusterOptions } from '../../src/testing/local-cluster.ts';
import { accessTo } from '../cluster/operator.ts';
import { RELAY_HOST, Relay } from '../cluster/relay.ts';
import type { Side } from '../command/runner.ts';
import { ownTarget, runningTarget, type Target } from '../command/target.ts';
import { HALF_AND_HALF } from '../load/operations.ts';
import { liveLine } from '../report/progress.ts';
import { Probe, type Setting, type Trial } from './probe.ts';
import { settingText } from './text.ts';

export interface ProbedCluster extends Target {
  readonly probe: Probe;
  /** Including those that the probe cannot reach. */
  readonly members: number;
}

/** Draws a delay uniformly. `jitter` is in percent. */
export const jittered = (delayMs: number, jitter: number): number =>
  delayMs * (1 + (jitter / 100) * (2 * Math.random() - 1));

/** `delayMs` is called for each message between nodes. Without it, they connect directly. */
export async function ownCluster(options: LocalClusterOptions, delayMs?: () => number): Promise<ProbedCluster> {
  const relay = delayMs && new Relay(delayMs);
  const relayed = relay && { reachedAt: RELAY_HOST, between: (port: number) => relay.listen(port) };
  const target = await ownTarget({ ...options, ...relayed }).catch((error) => {
    relay?.close();
    throw error;
  });
  const probe = new Probe(target.addresses, 'quorums');
  const stop = async (): Promise<void> => {
    await Promise.all([probe.close(), target.stop()]).finally(() => relay?.close());
  };
  return { ...target, probe, members: target.info.nodes, stop };
}

/** Writes only to a new bucket, and deletes it in the end, also after Ctrl-C. */
export async function runningCluster(named: readonly string[]): Promise<ProbedCluster> {
  const access = accessTo(named);
  const client = new QuorateClient(named, access);
  const members = (await client.cluster()).members.filter(({ state }) => state !== 'waiting' && state !== 'down');
  const absent = members.filter(({ seenAs }) => seenAs === 'down').map(({ id }) => id);
  if (absent.length > 0) throw new Error(`--url: the largest quorums need every node. Down: ${absent.join(', ')}`);
  // A node has the writes that it has coordinated, so reads through that node alone would hardly ever be stale.
  const found = named.length === 1 ? (await fetchRing(named, credentialsOf(access), true)).urls : [];
  const target = await runningTarget(found.length > 1 ? found : named);
  const bucket = `bench-quorums-${randomBytes(4).toString('hex')}`;
  const probe = new Probe(target.addresses, bucket);
  const remove = async (): Promise<void> => {
    await probe.close();
    try {
      await client.bucket(bucket).delete();
    } catch (error) {
      if (!(error instanceof ClientError && error.code === 'not-found'))
        process.stderr.write(`warning: ${messageOf(error)}; run \`quorate bucket ${bucket} --delete\`\n`);
    }
    stopListening();
  };
  let removal: Promise<void> | undefined;
  const stop = (): Promise<void> => (removal ??= remove());
  const stopListening = onStopSignal((signal) => void stop().then(() => process.kill(process.pid, signal)));
  liveLine('');
  process.stdout.write(`Writing to the new bucket ${bucket}, which is deleted in the end.\n`);
  return { ...target, probe, members: members.length, stop };
}

/** Kills the last nodes, and resolves once all others see them as down. */
export async function killLast(cluster: LocalCluster, count: number): Promise<void> {
  const lost = cluster.ids.slice(cluster.ids.length - count);
  await cluster.kill(lost);
  for (const id of cluster.running) {
    await cluster.untilSeen(
      id,
      (members) => members.every((member) => !lost.includes(member.id) || member.seenAs === 'down'),
      `${id} sees ${lost.join(', ')} as down`,
    );
  }
}

/**
 * One operation of this side is a trial, so two requests. `record` gets none of the runner's warm-up, and judges the
 * failures.
 */
export function sideOf(target: ProbedCluster, setting: Setting, record?: (trial: Trial) => unknown): Side {
  let isMeasured = false;
  return {
    target,
    mix: HALF_AND_HALF,
    workload: settingText(setting),
    async call() {
      const trial = await target.probe.trial(setting);
      if (isMeasured) await record?.(trial);
      return undefined;
    },
    async around(turn) {
      isMeasured = true;
      await turn();
      isMeasured = false;
    },
  };
}
