import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { hasCode } from '../../client/client-error.ts';
import { TAKEOVER_MS } from '../../features/backups/changes/poll.ts';
import { describeFolder, isFollowerFolder } from '../../features/backups/folders/follower-folder.ts';
import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import { NodeLink } from '../backup/node-link.ts';
import { EXIT } from '../exit-codes.ts';
import { nextCommand, type UrlOptions } from '../remote-command.ts';
import { print, say } from '../terminal.ts';
import { FollowedCluster, isNodeFailure } from './followed-cluster.ts';
import { Lease, LeaseLost } from './lease.ts';

const RETRY_MS = 500;

/**
 * Tells each member to expect no follower; with a folder, only if that is the expected one. Returns the exit code.
 * Errors: ClientError; FatalError (2), if it is another folder, or a follower still runs.
 */
export async function unfollow(folder: string | undefined, options: UrlOptions): Promise<number> {
  const withoutFolder = `To end it whichever folder it has, run \`${nextCommand('backup --unfollow', options)}\``;
  if (folder !== undefined && !isFollowerFolder(folder))
    throw new FatalError(`${folder} is not the folder of a continuous backup. ${withoutFolder}`, EXIT.usage);
  const description = folder === undefined ? undefined : await describeFolder(folder);
  const cluster = await FollowedCluster.at(options.url);
  const otherFolder = new FatalError(`the cluster's continuous backup is not ${folder}. ${withoutFolder}`, EXIT.usage);
  await requireNoFollower(new Lease(cluster, description?.follower ?? randomUUID()));
  let code: number = EXIT.ok;
  for (const member of cluster.members) {
    try {
      const link = new NodeLink(await cluster.addressOf(member, new AbortController().signal));
      if (!(await link.unfollow(description?.follower))) {
        if (description?.cluster !== cluster.creation) throw otherFolder;
        await link.unfollow();
      }
      await print(`${member.id} expects no follower\n`);
    } catch (error) {
      if (error === otherFolder || hasCode(error, 'conflict')) throw otherFolder;
      if (!isNodeFailure(error)) throw error;
      say(`${member.id} may still expect a follower: ${messageOf(error)}`);
      code = EXIT.unreachable;
    }
  }
  return code;
}

/** A running follower would only get a gap, and be expected again. One that was killed counts as running for a while. */
async function requireNoFollower(lease: Lease): Promise<void> {
  for (const endMs = performance.now() + TAKEOVER_MS + RETRY_MS; ; await setTimeout(RETRY_MS)) {
    const isLast = performance.now() > endMs;
    try {
      return await lease.requireFree();
    } catch (error) {
      if (!(error instanceof LeaseLost)) throw error;
      if (isLast) throw new FatalError(`stop the follower first. ${error.message}`, EXIT.usage);
    }
  }
}
