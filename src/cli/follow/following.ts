import { setTimeout } from 'node:timers/promises';
import { isMissing } from '../../features/backups/folders/chain-files.ts';
import {
  type Description,
  describeFolder,
  type FolderReader,
  writeDescription,
} from '../../features/backups/folders/follower-folder.ts';
import { Moments } from '../../features/backups/folders/moments.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { makeFolder } from '../../storage/disk.ts';
import type { Member } from '../backup/member-addresses.ts';
import { POLL_MS } from '../backup/node-link.ts';
import { say } from '../terminal.ts';
import { isNodeFailure } from './followed-cluster.ts';
import { LeaseLost } from './lease.ts';
import { type FollowerContext, NodeFollower } from './node-follower.ts';
import { removeLeftovers, removeOldChains } from './retention.ts';

const MEMBERS_POLL_MS = 2000;

/**
 * The work of a follower while it has the lease. It follows each member, and tells each the age of the newest moment that
 * a reader finds in the folder. That is not what was appended: it is right also after faults that nothing here knows of.
 */
export class Following {
  private readonly ended = new AbortController();
  private readonly members = new Map<string, { readonly stop: AbortController; readonly done: Promise<unknown> }>();
  private latestMs: number | undefined;
  private problem: string | undefined;

  constructor(
    private readonly context: FollowerContext,
    private readonly reader: FolderReader,
    private readonly description: Description,
  ) {}

  /** Ends only by an error: the reason of `signal`, LeaseLost, FatalError, or one of the operating system. */
  async run(signal: AbortSignal): Promise<never> {
    const { ended, context } = this;
    const stop = (): void => ended.abort(signal.reason);
    signal.throwIfAborted();
    signal.addEventListener('abort', stop);
    try {
      await removeLeftovers(context.folder);
      await Promise.all([
        this.repeat(POLL_MS, ended.signal, () => this.tendFolder()),
        this.repeat(MEMBERS_POLL_MS, ended.signal, async () => {
          await this.matchMembers(context.cluster.members);
          await context.cluster.refresh(ended.signal);
        }),
      ]);
      throw ended.signal.reason;
    } finally {
      signal.removeEventListener('abort', stop);
      await this.matchMembers([]);
    }
  }

  /** Resolves once `signal` is aborted. An error ends all work. */
  private async repeat(everyMs: number, signal: AbortSignal, work: () => Promise<void>): Promise<void> {
    try {
      for (;;) {
        await work();
        await setTimeout(everyMs, undefined, { signal });
      }
    } catch (error) {
      if (!signal.aborted) this.ended.abort(error);
    }
  }

  private async matchMembers(members: readonly Member[]): Promise<void> {
    const gone = [...this.members].filter(([id]) => !members.some((member) => member.id === id));
    for (const [, { stop }] of gone) stop.abort(this.ended.signal.reason);
    for (const [id, { done }] of gone) {
      await done;
      this.members.delete(id);
    }
    for (const member of members.filter(({ id }) => !this.members.has(id))) {
      const stop = new AbortController();
      const { signal } = stop;
      const following = this.repeat(POLL_MS, signal, () => this.follow(member, signal));
      const reporting = this.repeat(POLL_MS, signal, () => this.report(member, signal));
      this.members.set(member.id, { stop, done: Promise.all([following, reporting]) });
    }
  }

  /** Returns early if a folder was removed between two steps. */
  private async follow(member: Member, signal: AbortSignal): Promise<void> {
    await new NodeFollower(member, this.context, signal).run().catch((error: unknown) => {
      if (!isMissing(error)) throw error;
    });
  }

  /** Apart from the polls for changes, which can take long. The node's follower says if it does not respond. */
  private async report(member: Member, signal: AbortSignal): Promise<void> {
    const sinceMs = Date.now() - (this.latestMs ?? Number.POSITIVE_INFINITY);
    // A moment in the future is of before this clock was set back, and its age is unknown.
    const ageMs = sinceMs < -POLL_MS ? undefined : Math.max(0, sinceMs);
    await this.context.lease.poll(member, { isProbe: true, ageMs }, signal).catch((error: unknown) => {
      if (!isNodeFailure(error)) throw error;
    });
  }

  private async tendFolder(): Promise<void> {
    const { lease, cluster, keepMs } = this.context;
    const { signal } = this.ended;
    try {
      await lease.confirm(signal);
      await this.mendDescription();
      const moments = await Moments.read(this.reader);
      this.latestMs = moments.latestMs;
      await lease.confirm(signal);
      await removeOldChains(moments, cluster.members, keepMs);
      for (const [index, { node, summary }] of moments.chains.entries()) {
        const next = moments.chains[index + 1];
        if (summary.hasBase) await summary.saveIfDue(next?.node === node && next.summary.hasBase);
      }
      this.problem = undefined;
    } catch (error) {
      if (!(error instanceof FatalError)) throw error;
      if (error.message !== this.problem) say(error.message);
      this.problem = error.message;
    }
  }

  private async mendDescription(): Promise<void> {
    const { context, description } = this;
    const found = await describeFolder(context.folder).catch(() => undefined);
    if (found?.follower === description.follower) return;
    if (found !== undefined) throw new LeaseLost(`${context.folder} has become the folder of another follower`);
    say(`${context.folder} has lost its description, which is written again`);
    await makeFolder(context.folder);
    await writeDescription(context.folder, description);
  }
}
