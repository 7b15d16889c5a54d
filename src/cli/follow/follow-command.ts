import { existsSync } from 'node:fs';
import { rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { ClusterView } from '../../admin/api.ts';
import { ClientError } from '../../client/client-error.ts';
import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { makeFolder } from '../../storage/disk.ts';
import { lockFolder } from '../../storage/folder-lock.ts';
import { notWritten } from '../../storage/state/state-folders.ts';
import { membersWithData } from '../backup/backup-coverage.ts';
import { type Member, MemberAddresses } from '../backup/member-addresses.ts';
import { bulkClientOf } from '../data/bulk-client.ts';
import { EXIT } from '../exit-codes.ts';
import { onStopSignal } from '../process-signals.ts';
import { clientOf, type UrlOptions } from '../remote-command.ts';
import { print, say } from '../terminal.ts';
import { baseOf, timelineOf } from './chain-files.ts';
import { chainsIn, claimFolder, describeFolder, nodesIn } from './follower-folder.ts';
import { type FollowerContext, NodeFollower } from './node-follower.ts';
import { NodeLink } from './node-link.ts';

const KEEP_MS = 7 * 86_400_000;
const MEMBERS_POLL_MS = 2000;

/**
 * Keeps a continuous backup of the cluster until a signal ends it. Returns the exit code. Errors: ClientError, if no node
 * responds at first; FatalError, if the folder cannot be used, or a node refuses.
 */
export async function follow(folder: string, { url, keep = KEEP_MS }: UrlOptions & { readonly keep?: number }) {
  const client = await bulkClientOf(url);
  let cluster = await client.cluster();
  const ended = new AbortController();
  const stopListening = onStopSignal(() => ended.abort(STOPPED));
  const followers = new Followers(ended);
  let release: (() => Promise<void>) | undefined;
  try {
    await makeFolder(folder);
    release = await lockFolder(folder);
    const { creation = '' } = cluster;
    const context: FollowerContext = {
      folder,
      follower: await claimFolder(folder, creation),
      keepMs: keep,
      checksum32: (await loadHashes()).checksum32,
      addressOf(member, signal) {
        const latest = cluster.members.find(({ id }) => id === member.id) ?? member;
        return new MemberAddresses(url, cluster).of(latest, signal);
      },
      copying: new Set(),
    };
    while (!ended.signal.aborted) {
      await removeExpiredChains(folder, cluster, Date.now() - keep);
      await followers.match(membersWithData(cluster.members), context);
      await setTimeout(MEMBERS_POLL_MS, undefined, { signal: ended.signal }).catch(() => {});
      // The followers of the nodes report those that do not respond.
      const latest = await client.cluster({ signal: ended.signal }).catch(() => cluster);
      if (latest.creation !== cluster.creation)
        throw new FatalError('another cluster responds now: expected a new folder');
      cluster = latest;
    }
    if (ended.signal.reason !== STOPPED) throw ended.signal.reason;
    return EXIT.ok;
  } catch (error) {
    throw notWritten(folder, error);
  } finally {
    await followers.stopAll();
    await release?.();
    stopListening();
  }
}

const STOPPED = 'stopped';

/** One for each member. The failure of one aborts `ended`. */
class Followers {
  private readonly running = new Map<string, { readonly stop: AbortController; readonly done: Promise<void> }>();

  constructor(private readonly ended: AbortController) {}

  async match(members: readonly Member[], context: FollowerContext): Promise<void> {
    await this.stop([...this.running.keys()].filter((id) => !members.some((member) => member.id === id)));
    for (const member of members.filter(({ id }) => !this.running.has(id))) {
      const stop = new AbortController();
      const done = new NodeFollower(member, context, stop.signal).run().catch((error) => this.ended.abort(error));
      this.running.set(member.id, { stop, done });
    }
  }

  stopAll(): Promise<void> {
    return this.stop([...this.running.keys()]);
  }

  private async stop(ids: readonly string[]): Promise<void> {
    for (const id of ids) this.running.get(id)?.stop.abort();
    for (const id of ids) {
      await this.running.get(id)?.done;
      this.running.delete(id);
    }
  }
}

/** Keeps a member's latest chain with a base, however old: it may be the only backup of the node. */
async function removeExpiredChains(folder: string, { members }: ClusterView, beforeMs: number): Promise<void> {
  for (const node of await nodesIn(folder)) {
    const chains = await chainsIn(join(folder, node));
    const isMember = membersWithData(members).some(({ id }) => id === node);
    const kept = chains.findLastIndex((chain) => existsSync(join(baseOf(chain), 'state')));
    for (const chain of isMember ? chains.slice(0, Math.max(0, kept)) : chains) {
      const timeline = await stat(timelineOf(chain)).catch(() => undefined);
      if ((timeline?.mtimeMs ?? 0) >= beforeMs) continue;
      // Without it, what a killed follower leaves of the chain covers nothing.
      await rm(timelineOf(chain), { force: true });
      await rm(chain, { recursive: true, force: true });
    }
  }
}

/** Tells each member not to expect a follower. Returns the exit code. Errors: ClientError, FatalError. */
export async function unfollow(folder: string, options: UrlOptions): Promise<number> {
  const cluster = await clientOf(options).cluster();
  if (existsSync(folder) && (await describeFolder(folder)).cluster !== cluster.creation)
    throw new FatalError(`${folder} follows another cluster`, EXIT.usage);
  const addresses = new MemberAddresses(options.url, cluster);
  let code: number = EXIT.ok;
  for (const member of membersWithData(cluster.members)) {
    try {
      await new NodeLink(await addresses.of(member, new AbortController().signal)).unfollow();
      await print(`${member.id} expects no follower\n`);
    } catch (error) {
      if (!(error instanceof ClientError || error instanceof FatalError)) throw error;
      say(`${member.id} may still expect a follower: ${messageOf(error)}`);
      code = EXIT.unreachable;
    }
  }
  return code;
}
