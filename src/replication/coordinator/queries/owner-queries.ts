/** Queries about many partitions, for listings, counts and change feeds. */

import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { HedgeDelay, type HedgePolicy, READS } from '../../../core/hedging/hedge-delay.ts';
import type { NodeId } from '../../../core/ids.ts';
import type { Method } from '../../../platform/rpc/method.ts';
import type { CoordinatorDeps } from '../coordinator-deps.ts';
import type { Channel } from '../driver/channel.ts';
import { drive } from '../driver/driver.ts';
import { type PartitionQuery, type QueryCall, QueryMachine, type Question } from './query-machine.ts';

/** A hedge repeats much work, so it waits longer than a full page takes at a healthy node. */
const QUERIES: HedgePolicy = { initialMs: 20, minMs: 20, maxMs: 500 };
/**
 * A sink for the latencies of replies that come after their question has ended. One slow node may send half of all
 * replies. If they counted, the hedge delay would rise above its latency, and it would no longer be hedged.
 */
const OVERTAKEN = new HedgeDelay(QUERIES);
/** How long an owner that a hedge has overtaken is asked last. Queries vary too much for `Method.latencyOf`. */
const DEMOTED_MS = 1000;

/** A message that asks an owner about several of its partitions, with its encoding and its handler. */
export interface OwnerMethod<Request, Reply> extends Method {
  handle(deps: CoordinatorDeps, request: Request, withinMs: number): Promise<Reply>;
  writeRequest(out: ByteWriter, request: Request): void;
  readRequest(source: ByteReader): Request;
  writeReply(out: ByteWriter, reply: Reply): void;
  /** The reply may keep views into the source. */
  readReply(source: ByteReader): Reply;
  /** Names the kind of work. Requests of one kind take about the same time, so they share a hedge delay. */
  workOf(request: Request): string;
}

interface OwnerQuestion<Query extends PartitionQuery, Request, Reply> extends Question<Query, Reply> {
  /** `seconding`: see {@link QueryCall.seconding}. */
  requestFor(batch: readonly Query[], seconding: readonly Query[]): Request;
}

/** Runs {@link QueryMachine}s, and remembers how long their calls take and which owners were late. */
export class OwnerQueries {
  private readonly hedgeDelays = new Map<string, HedgeDelay>();
  private readonly demotedUntilMs = new Map<NodeId, number>();
  private readonly out = new ByteWriter();

  constructor(private readonly deps: CoordinatorDeps) {}

  /** Serves the method to other nodes. */
  serve<Request, Reply>(method: OwnerMethod<Request, Reply>): void {
    const { deps } = this;
    deps.calls.serve(method, async (body, incoming) => {
      const request = method.readRequest(body);
      body.end();
      const reply = await method.handle(deps, request, incoming.deadlineMs - deps.clock.monotonicMs());
      method.writeReply(this.out.reset(), reply);
      incoming.reply(this.out.view());
    });
  }

  /** Resolves when the queries are settled, or nothing more can be expected in time. */
  async ask<Query extends PartitionQuery, Request, Reply>(
    method: OwnerMethod<Request, Reply>,
    question: OwnerQuestion<Query, Request, Reply>,
  ): Promise<void> {
    const { self, clock } = this.deps;
    const { timeoutMs, isSmall = false } = question;
    if (timeoutMs < 1) return;
    let hasEnded = false;
    const late = await new Promise<readonly NodeId[]>((done, failed) =>
      drive<QueryCall<Query>, Reply, readonly NodeId[]>(this.deps, {
        machine: new QueryMachine(self, question, this.currentOrder()),
        channels: ({ batch, seconding }) =>
          this.channelOf(method, question.requestFor(batch, seconding), isSmall, () => hasEnded),
        timeoutMs,
        done,
        failed,
      }),
    );
    hasEnded = true;
    for (const owner of late) this.demotedUntilMs.set(owner, clock.monotonicMs() + DEMOTED_MS);
  }

  /** Demoted owners go behind the other preferred ones. The order stays the same for a whole question. */
  private currentOrder(): (query: PartitionQuery) => readonly NodeId[] {
    const { self, clock, detector } = this.deps;
    const nowMs = clock.monotonicMs();
    for (const [owner, untilMs] of this.demotedUntilMs) if (untilMs <= nowMs) this.demotedUntilMs.delete(owner);
    if (this.demotedUntilMs.size === 0) return ({ owners }) => owners;
    const demoted = new Set(this.demotedUntilMs.keys());
    const tiers = new Map<NodeId, number>();
    const tierOf = (owner: NodeId): number => {
      const tier = tiers.get(owner) ?? (owner === self || detector.isPreferred(owner, nowMs) ? +demoted.has(owner) : 2);
      tiers.set(owner, tier);
      return tier;
    };
    return ({ owners }) => owners.toSorted((one, other) => tierOf(one) - tierOf(other));
  }

  private channelOf<Request, Reply>(
    method: OwnerMethod<Request, Reply>,
    request: Request,
    isSmall: boolean,
    hasEnded: () => boolean,
  ): Channel<unknown, Reply> {
    const { deps } = this;
    const work = `${method.workOf(request)}${isSmall ? ', small' : ''}`;
    const hedge = this.hedgeDelays.get(work) ?? new HedgeDelay(isSmall ? READS : QUERIES);
    this.hedgeDelays.set(work, hedge);
    return {
      get hedge() {
        return hasEnded() ? OVERTAKEN : hedge;
      },
      local(_message, timeoutMs, listener) {
        method.handle(deps, request, timeoutMs).then(
          (reply) => listener.done(reply),
          (error: unknown) => listener.failed(error),
        );
      },
      encode: (out) => method.writeRequest(out, request),
      call: (to, body, timeoutMs, done) => deps.calls.call(to, method, body, timeoutMs, done),
      decode(body) {
        // A copy, because the message's buffer is reused.
        const source = new ByteReader(Buffer.from(body.rest()));
        const reply = method.readReply(source);
        source.end();
        return reply;
      },
    };
  }
}
