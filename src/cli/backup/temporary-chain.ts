import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { rm } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import { ClientError } from '../../client/client-error.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../core/causality/timestamp.ts';
import type { Block, PollReply } from '../../features/backups/changes/poll.ts';
import { type BlockTimes, changesOf, timelineOf } from '../../features/backups/folders/chain-files.ts';
import { ChainWriter } from '../../features/backups/folders/chain-writer.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { Transfer } from './node-backup.ts';
import { isBusy, type NodeLink, POLL_MS } from './node-link.ts';

/** How long a node may fail to respond, or to reach the cut, which heartbeats bring to it. */
const PATIENCE_MS = 10_000;
const RETRY_MS = 50;
const LEAVE_MS = 1000;

/**
 * Saves a node's changes while `quorate backup` copies it and the others, as a follower does. Errors of all methods:
 * ClientError or FatalError, if changes are missing; those of the operating system.
 */
export class TemporaryChain {
  /** The node has no further changes up to this one. */
  private latest = NO_TIMESTAMP;
  /** The last poll that was begun. They run one at a time, and after a failure all fail. */
  private polled: Promise<unknown> = Promise.resolve();
  private readonly stop = new AbortController();
  private readonly polling: Promise<void>;
  private ending: Promise<void> | undefined;

  private constructor(
    private readonly link: NodeLink,
    private readonly id: string,
    private position: string | undefined,
    private readonly writer: ChainWriter,
  ) {
    // The next call of a method gets the error.
    this.polling = this.keepPolling().catch(() => {});
  }

  /** The chain's base must be taken after this. */
  static async begin(link: NodeLink, folder: string, { checksum32, signal }: Transfer): Promise<TemporaryChain> {
    const id = randomUUID();
    const { beginsAt } = await link.poll({ follower: id, isTemporary: true }, signal);
    const chain = new TemporaryChain(link, id, beginsAt, await ChainWriter.open(folder, checksum32));
    // One listener for each member.
    setMaxListeners(0, signal);
    signal.addEventListener('abort', () => chain.stop.abort());
    return chain;
  }

  get folder(): string {
    return this.writer.folder;
  }

  get bytes(): number {
    return this.writer.bytes;
  }

  /** A timestamp that is above those of all changes that the node has made so far. */
  async now(): Promise<Timestamp> {
    while ((await this.poll()).hasMore);
    return this.latest;
  }

  /** Saves all changes up to the cut, and ends the node's recording. */
  async endAfter(cut: Timestamp): Promise<void> {
    const endMs = performance.now() + PATIENCE_MS;
    while (this.latest <= cut) {
      if ((await this.poll()).hasMore || this.latest > cut) continue;
      if (performance.now() > endMs) throw new FatalError('it does not hear from the other nodes');
      await setTimeout(RETRY_MS, undefined, { signal: this.stop.signal });
    }
    await this.end();
  }

  /** Never fails: a node that is not told ends the recording by itself. */
  end(): Promise<void> {
    this.ending ??= (async () => {
      this.stop.abort();
      await Promise.allSettled([this.polling, this.polled]);
      const poll = { follower: this.id, isTemporary: true, intent: 'leave' } as const;
      await Promise.allSettled([this.writer.close(), this.link.poll(poll, AbortSignal.timeout(LEAVE_MS))]);
    })();
    return this.ending;
  }

  async remove(): Promise<void> {
    await this.end();
    for (const file of [timelineOf(this.folder), changesOf(this.folder)]) await rm(file, { force: true });
  }

  private async keepPolling(): Promise<void> {
    // The first changes show how fast they come.
    for (let waitMs = POLL_MS / 4; ; waitMs = isBusy(await this.poll()) ? 0 : POLL_MS / 2)
      await setTimeout(waitMs, undefined, { signal: this.stop.signal });
  }

  private poll(): Promise<PollReply> {
    const polled = this.polled.then(async () => {
      const reply = await this.fetch();
      await this.writer.append(reply.blocks.map((block) => [block, nodeTimesOf(block)]));
      const { position = this.position, timestamp = this.latest } = reply.blocks.at(-1) ?? {};
      [this.position, this.latest] = [position, timestamp];
      return reply;
    });
    this.polled = polled;
    return polled;
  }

  private async fetch(): Promise<PollReply> {
    const { signal } = this.stop;
    for (const endMs = performance.now() + PATIENCE_MS; ; await setTimeout(POLL_MS / 2, undefined, { signal })) {
      try {
        return await this.link.poll({ follower: this.id, isTemporary: true, after: this.position }, signal);
      } catch (error) {
        if (!(error instanceof ClientError) || error.code === 'conflict' || performance.now() > endMs) throw error;
      }
    }
  }
}

/** Only timestamps decide the cut, so the times stay those of the node. */
function nodeTimesOf({ run, fromMs, toMs }: Block): BlockTimes {
  return { fromMs, toMs, startMs: fromMs, errorMs: 0, isTimed: false, run, nodeMs: toMs };
}
