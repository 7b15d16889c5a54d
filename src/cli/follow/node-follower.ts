import { rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { ClientError, hasCode } from '../../client/client-error.ts';
import { jitteredBackoffMs } from '../../core/backoff.ts';
import type { Poll, PollReply } from '../../features/backups/changes/poll.ts';
import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import type { Checksum32 } from '../../storage/devices.ts';
import { makeStateFolders } from '../../storage/state/state-folders.ts';
import { backupMember, CONCURRENT_NODES_MAX } from '../backup/cluster-backup.ts';
import type { Member } from '../backup/member-addresses.ts';
import type { ClusterAddress } from '../cluster-address.ts';
import { EXIT } from '../exit-codes.ts';
import { say } from '../terminal.ts';
import { baseOf, ChainWriter } from './chain-files.ts';
import { summarize } from './chain-summary.ts';
import { chainsIn, nextChainIn } from './follower-folder.ts';
import { NodeLink } from './node-link.ts';
import { NodeTime } from './node-time.ts';

export interface FollowerContext {
  readonly folder: string;
  readonly follower: string;
  readonly keepMs: number;
  readonly checksum32: Checksum32;
  /** Errors: FatalError, unless that member of this cluster responds. */
  readonly addressOf: (member: Member, signal: AbortSignal) => Promise<ClusterAddress>;
  /** The nodes whose bases are being taken. */
  readonly copying: Set<string>;
}

const POLL_MS = 1000;
/** A busy node is polled again at once, so that its backlog stays small. */
const BUSY_BYTES = 4 << 20;
/** A chain is renewed when its changes are larger than this and than its base, so that a replay is never much work. */
const RENEWAL_BYTES_MIN = 256 << 20;
const BASE_BACKOFF = { firstMs: 1000, maxMs: 300_000, jitter: [1, 2] } as const;

interface Chain {
  readonly writer: ChainWriter;
  readonly beganMs: number;
  /** Set once the base is complete. */
  baseBytes: number | undefined;
}

interface NewChain extends Chain {
  readonly stop: AbortController;
  readonly based: Promise<void>;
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
  private link: NodeLink | undefined;
  private isFailing = false;

  constructor(
    private readonly member: Member,
    private readonly context: FollowerContext,
    private readonly signal: AbortSignal,
  ) {
    this.folder = join(context.folder, member.id);
  }

  /** Resolves once `signal` is aborted. Errors: FatalError, if the node refuses; those of the operating system. */
  async run(): Promise<void> {
    try {
      await this.resume();
      while (!this.signal.aborted)
        if (!(await this.step())) await setTimeout(POLL_MS, undefined, { signal: this.signal });
    } catch (error) {
      if (!this.signal.aborted) throw error;
    } finally {
      await this.endChains();
    }
  }

  private async resume(): Promise<void> {
    const { checksum32 } = this.context;
    for (const folder of (await chainsIn(this.folder)).toReversed()) {
      const { last, beganMs = 0, damage } = await summarize(folder, checksum32);
      if (damage !== undefined) return say(damage);
      if (!last?.hasBase) {
        await rm(folder, { recursive: true });
        continue;
      }
      const writer = await ChainWriter.open(folder, checksum32, last);
      const { size } = await stat(join(baseOf(folder), 'state', 'state.mdb'));
      [this.current, this.position] = [{ writer, beganMs, baseBytes: size }, last.position];
      this.time = new NodeTime(last);
      return;
    }
  }

  /** Returns true if the next step should follow at once. */
  private async step(): Promise<boolean> {
    const { next, context } = this;
    const beginsChain = next === undefined && this.needsChain && context.copying.size < CONCURRENT_NODES_MAX;
    const hadBase = next?.baseBytes !== undefined;
    const isProbe = !this.time.isCalibrated;
    const isCovered = this.current !== undefined;
    const reply = await this.poll({
      follower: context.follower,
      after: this.position,
      isCovered,
      beginsChain,
      isProbe,
    });
    if (reply === undefined) return false;
    if (reply.beginsAt !== undefined) return this.beginAnew(reply.beginsAt).then(() => true);
    // The node sends these blocks again.
    if (isProbe || !this.time.isCalibrated) return true;
    const blocks = reply.blocks.map((block) => [block, this.time.timesOf(block, Date.now())] as const);
    await this.current?.writer.append(blocks, true);
    await next?.writer.append(blocks, false);
    this.position = reply.blocks.at(-1)?.position ?? this.position;
    if (reply.hasMore) return true;
    this.time.onCaughtUp();
    // All further blocks begin after this poll, and so after the base was complete.
    if (hadBase) await this.switchChains();
    else if (beginsChain && context.copying.size < CONCURRENT_NODES_MAX) await this.beginChain();
    return hadBase || reply.blocks.reduce((sum, { changes }) => sum + changes.length, 0) >= BUSY_BYTES;
  }

  private get needsChain(): boolean {
    if (this.current === undefined) return true;
    const { writer, beganMs, baseBytes = 0 } = this.current;
    return writer.bytes > Math.max(baseBytes, RENEWAL_BYTES_MIN) || Date.now() > beganMs + this.context.keepMs;
  }

  /** Undefined if the node cannot respond now. */
  private async poll(poll: Poll): Promise<PollReply | undefined> {
    const { id } = this.member;
    try {
      this.link ??= new NodeLink(await this.context.addressOf(this.member, this.signal));
      const sentMs = Date.now();
      const reply = await this.link.poll(poll, this.signal);
      this.time.sample(reply, sentMs, Date.now());
      if (this.isFailing) say(`${id} responds again`);
      this.isFailing = false;
      return reply;
    } catch (error) {
      this.signal.throwIfAborted();
      if (hasCode(error, 'conflict') || hasCode(error, 'forbidden'))
        throw new FatalError(`${id}: ${messageOf(error)}`, EXIT.error, { cause: error });
      if (!(error instanceof ClientError || error instanceof FatalError)) throw error;
      if (!this.isFailing) say(`${id} cannot be followed now: ${error.message}`);
      [this.isFailing, this.link] = [true, undefined];
      return undefined;
    }
  }

  private async beginAnew(position: string): Promise<void> {
    if (this.current !== undefined) say(`${this.member.id} has not kept all its changes, and needs a new base`);
    await this.endChains();
    this.time.onGap();
    // Another cluster may have taken over the address.
    [this.position, this.link] = [position, undefined];
  }

  private async beginChain(): Promise<void> {
    const { copying, checksum32 } = this.context;
    copying.add(this.member.id);
    const writer = await ChainWriter.open(await nextChainIn(this.folder), checksum32);
    const stop = new AbortController();
    const based = this.takeBase(writer.folder, stop.signal).then((baseBytes) => {
      chain.baseBytes = baseBytes;
    });
    const chain: NewChain = { writer, beganMs: Date.now(), baseBytes: undefined, stop, based };
    this.next = chain;
  }

  /** Tries until it succeeds. Returns the size of the base; undefined after an abort. */
  private async takeBase(chain: string, signal: AbortSignal): Promise<number | undefined> {
    const { member } = this;
    const { checksum32, copying, addressOf } = this.context;
    const transfer = { checksum32, signal, track: () => () => setImmediate(undefined, { signal }) };
    for (let attempt = 0; !signal.aborted; attempt++) {
      try {
        copying.add(member.id);
        const address = await addressOf(member, signal);
        const base = await makeStateFolders([baseOf(chain)], async ([state]) =>
          state === undefined ? undefined : backupMember(member, address, state, transfer),
        );
        return base?.bytes;
      } catch (error) {
        if (!signal.aborted) say(`the base of ${member.id} will be taken again: ${messageOf(error)}`);
      } finally {
        copying.delete(member.id);
      }
      await setTimeout(jitteredBackoffMs(BASE_BACKOFF, attempt, Math.random()), undefined, { signal }).catch(() => {});
    }
    return undefined;
  }

  private async switchChains(): Promise<void> {
    if (this.current === undefined) say(`${this.member.id} is covered`);
    await this.current?.writer.close();
    [this.current, this.next] = [this.next, undefined];
  }

  private async endChains(): Promise<void> {
    const { current, next } = this;
    [this.current, this.next] = [undefined, undefined];
    await current?.writer.close();
    if (next === undefined) return;
    next.stop.abort();
    await next.based;
    await next.writer.close();
    await rm(next.writer.folder, { recursive: true });
  }
}
