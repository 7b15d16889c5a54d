import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { hasCode } from '../../client/client-error.ts';
import { type Poll, TAKEOVER_MS } from '../../features/backups/changes/poll.ts';
import { messageOf } from '../../platform/contracts/errors.ts';
import type { Member } from '../backup/member-addresses.ts';
import type { TimedReply } from '../backup/node-link.ts';
import { type FollowedCluster, isNodeFailure } from './followed-cluster.ts';

/** The holder stops touching files before another process may begin to. */
const VALID_MS = TAKEOVER_MS - 1000;
/** Once one node has responded, the others get this long. One that hangs must not keep a follower from starting. */
const ROUND_MS = 3000;
const CHECK_MS = 100;

/** Another process follows, or may. */
export class LeaseLost extends Error {}

/**
 * The right of one process to follow. Each node grants it to one process, until that is silent. A process takes it only
 * if no node that it reaches has granted it to another, and gives it up at all nodes if one refuses it.
 */
export class Lease {
  /** Whether a node has granted it that tells processes apart. */
  isExclusive = false;
  private readonly process = randomUUID();
  private renewedMs = Number.NEGATIVE_INFINITY;

  /** `follower`: the id of the folder. */
  constructor(
    private readonly cluster: FollowedCluster,
    readonly follower: string,
  ) {}

  /** Errors: LeaseLost, if any process follows; ClientError or FatalError, if no node responds. */
  requireFree(): Promise<void> {
    return this.round({ intent: 'check' });
  }

  /** Errors: LeaseLost, if another process has it, or no node responds; ClientError, without the right. */
  async take(signal: AbortSignal): Promise<void> {
    try {
      await this.round({ intent: 'ask' }, signal);
      await this.round({}, signal);
    } catch (error) {
      throw isNodeFailure(error) && !hasCode(error, 'forbidden') ? new LeaseLost(error.message) : error;
    }
  }

  /** Never fails: a node that is not told waits for the silence. */
  async leave(): Promise<void> {
    if (this.renewedMs === Number.NEGATIVE_INFINITY) return;
    await this.round({ intent: 'leave' }, AbortSignal.timeout(ROUND_MS)).catch(() => {});
  }

  /** Call it before touching files. It waits if this process was paused or cut off, until a node has renewed the lease. */
  async confirm(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    while (performance.now() > this.renewedMs + VALID_MS) await setTimeout(CHECK_MS, undefined, { signal });
  }

  /** Each poll renews the lease. Errors: LeaseLost, ClientError, FatalError. */
  async poll(member: Member, poll: Omit<Poll, 'follower'>, signal: AbortSignal): Promise<TimedReply> {
    const { follower, process } = this;
    const sentMs = performance.now();
    try {
      const reply = await this.cluster.poll(member, { ...poll, follower, process }, signal);
      if (poll.intent === undefined) this.renewedMs = Math.max(this.renewedMs, sentMs);
      this.isExclusive ||= reply.knowsProcesses;
      return reply;
    } catch (error) {
      throw hasCode(error, 'conflict') ? new LeaseLost(`${member.id}: ${messageOf(error)}`) : error;
    }
  }

  /** Polls all members. Errors: LeaseLost, if one refuses; that of a node, if none responds. */
  private async round(poll: Pick<Poll, 'intent'>, signal?: AbortSignal): Promise<void> {
    const late = new AbortController();
    const end = (): void => late.abort();
    signal?.addEventListener('abort', end);
    let timer: NodeJS.Timeout | undefined;
    const polls = this.cluster.members.map(async (member) => {
      await this.poll(member, { ...poll, isProbe: true }, late.signal).catch((error: unknown) => {
        if (!late.signal.aborted) throw error;
      });
      timer ??= globalThis.setTimeout(end, ROUND_MS);
    });
    const outcomes = await Promise.allSettled(polls);
    clearTimeout(timer);
    signal?.removeEventListener('abort', end);
    signal?.throwIfAborted();
    const errors: unknown[] = outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [outcome.reason] : []));
    const decisive = errors.find((error) => !isNodeFailure(error));
    if (decisive !== undefined || errors.length === outcomes.length) throw decisive ?? errors[0];
  }
}
