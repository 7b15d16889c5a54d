import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { jitteredBackoffMs } from '../../core/backoff.ts';
import type { Poll, PollReply } from '../../features/backups/changes/poll.ts';
import { baseOf, hasOnlyOwnEntries, removeChain, timelineOf } from '../../features/backups/folders/chain-files.ts';
import { ChainSummary } from '../../features/backups/folders/chain-summary.ts';
import { ChainWriter } from '../../features/backups/folders/chain-writer.ts';
import { chainsIn, nextChainIn } from '../../features/backups/folders/follower-folder.ts';
import { messageOf } from '../../platform/contracts/errors.ts';
import type { Checksum32 } from '../../storage/devices.ts';
import { makeStateFolders } from '../../storage/state/state-folders.ts';
import type { Member } from '../backup/member-addresses.ts';
import { CONCURRENT_NODES_MAX, copyMember } from '../backup/member-copy.ts';
import { sealNodeCopy } from '../backup/node-backup.ts';
import { isBusy, POLL_MS } from '../backup/node-link.ts';
import { say } from '../terminal.ts';
import { type FollowedCluster, isNodeFailure } from './followed-cluster.ts';
import { type Lease, LeaseLost } from './lease.ts';
import { NodeTime } from './node-time.ts';

export interface FollowerContext {
  readonly folder: string;
  readonly keepMs: number;
  readonly checksum32: Checksum32;
  readonly cluster: FollowedCluster;
  readonly lease: Lease;
  /** The nodes whose bases are being taken. */
  readonly copying: Set<string>;
}

/** A chain is renewed when its changes are larger than this and than its base, so that a replay is never much work. */
const RENEWAL_BYTES_MIN = 256 << 20;
const BASE_BACKOFF = { firstMs: 1000, maxMs: 300_000, jitter: [1, 2] } as const;

interface Chain {
  readonly writer: ChainWriter;
  readonly beganMs: number;
}

interface NewChain extends Chain {
  readonly stop: AbortController;
  readonly based: Promise<void>;
  hasBase: boolean;
}

/**
 * Keeps the chains of one node. While the base of a new chain is taken, the old one goes on, so a renewal leaves no gap.
 */
export class NodeFollower {
  private readonly folder: string;
  private time = new NodeTime();
  private position: string | undefined;
  private current: Chain | undefined;
  private next: NewChain | undefined;
  /** The folder of the latest chain that was written. */
  private latest: string | undefined;
  private isFailing = false;

  constructor(
    private readonly member: Member,
    private readonly context: FollowerContext,
    private readonly signal: AbortSignal,
  ) {
    this.folder = join(context.folder, member.id);
  }

  /** Resolves once `signal` is aborted. Errors: LeaseLost; those of the operating system. */
  async run(): Promise<void> {
    let failure: unknown;
    try {
      await this.resume();
      for (;;) if (!(await this.step())) await setTimeout(POLL_MS, undefined, { signal: this.signal });
    } catch (error) {
      failure = this.signal.aborted ? this.signal.reason : error;
      if (!this.signal.aborted) throw error;
    } finally {
      await this.current?.writer.close();
      // The next follower has removed that chain, and may have given its name to another.
      await this.endNextChain(failure instanceof LeaseLost ? 'leave' : 'remove');
    }
  }

  private async resume(): Promise<void> {
    const { checksum32, lease } = this.context;
    for (const folder of (await chainsIn(this.folder)).toReversed()) {
      const { last, beganMs = 0, damage } = await new ChainSummary(folder, checksum32).refresh();
      await lease.confirm(this.signal);
      this.latest ??= folder;
      if (damage !== undefined) return say(damage);
      if (!last?.hasBase) {
        if (existsSync(timelineOf(folder)) && (await hasOnlyOwnEntries(folder))) await removeChain(folder);
        continue;
      }
      const writer = await ChainWriter.open(folder, checksum32, last);
      await writer.adoptBase();
      [this.current, this.position, this.time] = [{ writer, beganMs }, last.position, new NodeTime(last)];
      return;
    }
  }

  /** Returns true if the next step should follow at once. */
  private async step(): Promise<boolean> {
    const { copying, lease } = this.context;
    const beginsChain = this.next === undefined && this.needsChain && copying.size < CONCURRENT_NODES_MAX;
    const based = this.next?.hasBase ? this.next : undefined;
    const isProbe = !this.time.isCalibrated;
    const reply = await this.poll({
      after: this.position,
      isCovered: this.current !== undefined,
      beginsChain,
      isProbe,
    });
    if (reply === undefined) return false;
    await lease.confirm(this.signal);
    if (reply.beginsAt !== undefined) return this.beginAnew(reply.beginsAt).then(() => true);
    // The node sends these blocks again.
    if (isProbe || !this.time.isCalibrated) return true;
    await this.dropBrokenChains();
    const blocks = reply.blocks.map((block) => [block, this.time.timesOf(block, Date.now())] as const);
    await this.current?.writer.append(blocks);
    await this.next?.writer.append(blocks);
    this.position = reply.blocks.at(-1)?.position ?? this.position;
    if (reply.hasMore) return true;
    this.time.onCaughtUp();
    // All further blocks begin after this poll, and so after the base was complete.
    if (based !== undefined && based === this.next) await this.switchTo(based);
    else if (beginsChain && copying.size < CONCURRENT_NODES_MAX) await this.beginChain();
    return based !== undefined || isBusy(reply);
  }

  private get needsChain(): boolean {
    if (this.current === undefined) return true;
    const { writer, beganMs } = this.current;
    const isLong = writer.bytes > Math.max(writer.baseBytes ?? 0, RENEWAL_BYTES_MIN);
    return isLong || Date.now() > beganMs + this.context.keepMs;
  }

  /** Undefined if the node cannot respond now. */
  private async poll(poll: Omit<Poll, 'follower'>): Promise<PollReply | undefined> {
    const { id } = this.member;
    try {
      const reply = await this.context.lease.poll(this.member, poll, this.signal);
      this.time.sample(reply, reply.sentMs, reply.receivedMs);
      if (this.isFailing) say(`${id} responds again`);
      this.isFailing = false;
      return reply;
    } catch (error) {
      this.signal.throwIfAborted();
      if (!isNodeFailure(error)) throw error;
      if (!this.isFailing) say(`${id} cannot be followed now: ${error.message}`);
      this.isFailing = true;
      return undefined;
    }
  }

  private async dropBrokenChains(): Promise<void> {
    const { current, next, member } = this;
    if (next !== undefined && !(await next.writer.isIntact())) await this.endNextChain('remove');
    if (current === undefined || (await current.writer.isIntact())) return;
    say(`files of ${current.writer.folder} were changed or removed: ${member.id} needs a new base`);
    await this.endCurrentChain();
  }

  private async beginAnew(position: string): Promise<void> {
    if (this.current !== undefined) say(`${this.member.id} has not kept all its changes, and needs a new base`);
    await this.endCurrentChain();
    await this.endNextChain('remove');
    this.time.onGap();
    this.position = position;
  }

  private async beginChain(): Promise<void> {
    const { copying, checksum32 } = this.context;
    copying.add(this.member.id);
    this.latest = await nextChainIn(this.folder, this.latest);
    const writer = await ChainWriter.open(this.latest, checksum32);
    const stop = new AbortController();
    const based = this.takeBase(writer.folder, stop.signal).then(() => {
      chain.hasBase = !stop.signal.aborted;
    });
    const chain: NewChain = { writer, beganMs: Date.now(), hasBase: false, stop, based };
    this.next = chain;
  }

  /** Tries until it succeeds, or is aborted. */
  private async takeBase(chain: string, signal: AbortSignal): Promise<void> {
    const { member } = this;
    const { checksum32, copying, cluster } = this.context;
    const transfer = { checksum32, signal, track: () => () => setImmediate(undefined, { signal }) };
    for (let attempt = 0; !signal.aborted; attempt++) {
      try {
        copying.add(member.id);
        const address = await cluster.addressOf(member, signal);
        return await makeStateFolders([baseOf(chain)], async ([state]) => {
          if (state !== undefined) await sealNodeCopy(await copyMember(member, address, state, transfer), transfer);
        });
      } catch (error) {
        if (!signal.aborted) say(`the base of ${member.id} will be taken again: ${messageOf(error)}`);
      } finally {
        copying.delete(member.id);
      }
      await setTimeout(jitteredBackoffMs(BASE_BACKOFF, attempt, Math.random()), undefined, { signal }).catch(() => {});
    }
  }

  private async switchTo(next: NewChain): Promise<void> {
    if (this.current === undefined) say(`${this.member.id} is covered`);
    await this.endCurrentChain();
    await next.writer.adoptBase();
    [this.current, this.next] = [next, undefined];
  }

  private async endCurrentChain(): Promise<void> {
    const { current } = this;
    this.current = undefined;
    await current?.writer.close();
  }

  private async endNextChain(files: 'remove' | 'leave'): Promise<void> {
    const { next } = this;
    this.next = undefined;
    if (next === undefined) return;
    next.stop.abort();
    await next.based;
    await next.writer.close();
    if (files === 'remove') await removeChain(next.writer.folder);
  }
}
