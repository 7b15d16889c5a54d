import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { hasCode } from '../../client/client-error.ts';
import { type Poll, TAKEOVER_MS } from '../../features/backups/changes/poll.ts';
import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import type { Member } from '../backup/member-addresses.ts';
import type { TimedReply } from '../backup/node-link.ts';
import { type FollowedCluster, isNodeFailure } from './followed-cluster.ts';

/** The holder stops touching files before another process may begin to. */
const VALID_MS = TAKEOVER_MS - 1000;
/** A node that hangs must not keep a follower from starting or stopping. */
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
    private readonly follower: string,
  ) {}

  /** Changes nothing at the nodes. Errors: LeaseLost, if another process has it, or no node responds. */
  ask(): Promise<void> {
    return this.round({ intent: 'ask' });
  }

  /** Errors: as {@link Lease.ask}. */
  async take(): Promise<void> {
    await this.ask();
    await this.round({});
  }

  async leave(): Promise<void> {
    if (this.renewedMs === Number.NEGATIVE_INFINITY) return;
    await Promise.allSettled(this.toAll({ intent: 'leave' }));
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

  private async round(poll: Pick<Poll, 'intent'>): Promise<void> {
    const outcomes = await Promise.allSettled(this.toAll(poll));
    const errors: unknown[] = outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [outcome.reason] : []));
    const decisive = errors.find((error) => !isNodeFailure(error));
    if (decisive !== undefined) throw decisive;
    if (errors.length < outcomes.length) return;
    throw errors.find((error) => hasCode(error, 'forbidden')) ?? new LeaseLost(messageOf(errors[0]));
  }

  private toAll(poll: Pick<Poll, 'intent'>): readonly Promise<unknown>[] {
    const stop = new AbortController();
    const timer = globalThis.setTimeout(() => stop.abort(new FatalError('no node responds')), ROUND_MS);
    const polls = this.cluster.members.map((member) => this.poll(member, { ...poll, isProbe: true }, stop.signal));
    void Promise.allSettled(polls).then(() => clearTimeout(timer));
    return polls;
  }
}
