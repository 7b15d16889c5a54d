import type { NodeId } from '../../../core/ids.ts';
import { memoized } from '../../../core/memoized.ts';
import { type Effect, type Machine, NO_EFFECTS, type RequestEvent } from '../driver/machine.ts';

/** For one partition, or for several with the same owners. */
export interface PartitionQuery {
  /** Best first. */
  readonly owners: readonly NodeId[];
  /** How many more must respond. */
  missing: number;
}

/** `part` has taken over some partitions of `query`. It has asked the same owners, and awaits the same replies. */
export type OnSplit<Query> = (query: Query, part: Query) => void;

/** What is asked of the owners of many partitions. */
export interface Question<Query extends PartitionQuery, Reply> {
  readonly queries: readonly Query[];
  readonly timeoutMs: number;
  /** It is about as much work as a read. So it is hedged as soon, also if the late reply is this node's own. */
  readonly isSmall?: boolean;
  /** Lowers `missing` of the queries that the reply settles. If it settles only a part of one, it calls `onSplit`. */
  accept(owner: NodeId, batch: readonly Query[], reply: Reply, onSplit: OnSplit<Query>): void;
  /** Gets the replies that come after the end. */
  acceptLate?(owner: NodeId, batch: readonly Query[], reply: Reply): void;
  /** Whether the query may end unsettled once only late owners are left. By default, it waits for them. */
  isOptional?(query: Query): boolean;
}

/** One message to one node. */
export interface QueryCall<Query> {
  readonly to: NodeId;
  batch: readonly Query[];
  /** The queries of the batch that begin now, and ask a better owner at the same time. */
  readonly seconding: readonly Query[];
  isLate: boolean;
}

/** This node's own reply is late after this fraction of the timeout: only a disk that hangs delays it so long. */
const OWN_TIME_DIVISOR = 6;

type Effects<Query> = readonly Effect<QueryCall<Query>, readonly NodeId[]>[];

/**
 * Scatter-gather over many partitions, with one message to each node.
 *
 * 1. Each partition has as many owners at work as must still respond.
 * 2. The next owner replaces one that fails, or leaves the partition out, at once. It replaces one that is late after
 *    the hedge delay, and whichever of the two replies first counts.
 * 3. It ends when no partition has anything to wait for, or at the deadline, and never fails: `missing` tells what is
 *    unsettled. The result is the nodes that are late and still silent.
 */
export class QueryMachine<Query extends PartitionQuery, Reply>
  implements Machine<QueryCall<Query>, Reply, readonly NodeId[]>
{
  private readonly inFlight = new Set<QueryCall<Query>>();
  /** All queries, and how many owners each has asked. */
  private readonly asked: Map<Query, number>;
  private timer: 'for-peers' | 'for-self' | undefined;
  private hedges = 0;
  private hasEnded = false;

  /** `inOrder` may change the order in which a query's owners are asked. */
  constructor(
    private readonly self: NodeId,
    private readonly question: Question<Query, Reply>,
    private readonly inOrder: (query: Query) => readonly NodeId[],
  ) {
    this.asked = new Map(question.queries.map((query) => [query, 0]));
  }

  step(event: RequestEvent<QueryCall<Query>, Reply>): Effects<Query> {
    if (this.hasEnded) {
      if (event.kind === 'reply') this.question.acceptLate?.(event.from, event.message.batch, event.reply);
      return NO_EFFECTS;
    }
    if (event.kind === 'deadline') return this.end();
    if (event.kind === 'timer') this.markLate();
    if (event.kind === 'reply' || event.kind === 'failure') this.inFlight.delete(event.message);
    if (event.kind === 'reply') this.question.accept(event.from, event.message.batch, event.reply, this.onSplit);
    return this.advance();
  }

  private readonly onSplit: OnSplit<Query> = (query, part) => {
    this.asked.set(part, this.asked.get(query) ?? 0);
    for (const call of this.inFlight) if (call.batch.includes(query)) call.batch = [...call.batch, part];
  };

  private markLate(): void {
    for (const call of this.inFlight) call.isLate ||= this.isHedged(call) || this.timer === 'for-self';
    this.timer = undefined;
    this.hedges++;
  }

  private advance(): Effects<Query> {
    const calls = this.nextCalls();
    for (const call of calls) this.inFlight.add(call);
    const awaited = [...this.inFlight].filter(({ batch, isLate }) =>
      batch.some((query) => query.missing > 0 && !(isLate && this.question.isOptional?.(query) === true)),
    );
    if (awaited.length === 0) return this.end();
    const sends = calls.map((message) => ({ kind: 'send', to: message.to, message }) as const);
    return [...sends, ...this.nextTimer(calls, awaited)];
  }

  /** This node comes last, so that the others work while it does. */
  private nextCalls(): readonly QueryCall<Query>[] {
    const working = new Map<Query, number>();
    for (const { batch, isLate } of this.inFlight)
      if (!isLate) for (const query of batch) working.set(query, (working.get(query) ?? 0) + 1);
    const byOwner = new Map<NodeId, { to: NodeId; batch: Query[]; seconding: Query[]; isLate: boolean }>();
    for (const [query, asked] of this.asked) {
      const wanted = query.missing - (working.get(query) ?? 0);
      if (wanted <= 0) continue;
      this.asked.set(query, asked + wanted);
      const owners = this.inOrder(query).slice(asked, asked + wanted);
      for (const to of owners) {
        const call = memoized(byOwner, to, () => ({ to, batch: [], seconding: [], isLate: false }));
        call.batch.push(query);
        if (asked === 0 && to !== owners[0]) call.seconding.push(query);
      }
    }
    const calls = [...byOwner.values()];
    return calls.sort((one, other) => Number(one.to === this.self) - Number(other.to === this.self));
  }

  private nextTimer(sent: readonly QueryCall<Query>[], awaited: readonly QueryCall<Query>[]): Effects<Query> {
    const message = sent.find((call) => this.isHedged(call));
    if (message !== undefined) {
      this.timer = 'for-peers';
      return [{ kind: 'hedge', message, earlier: this.hedges }];
    }
    const timely = awaited.filter(({ isLate }) => !isLate);
    if (this.timer === 'for-self' || timely.length === 0 || timely.some((call) => this.isHedged(call)))
      return NO_EFFECTS;
    this.timer = 'for-self';
    return [{ kind: 'wait', ms: this.question.timeoutMs / OWN_TIME_DIVISOR }];
  }

  private isHedged({ to }: QueryCall<Query>): boolean {
    return to !== this.self || this.question.isSmall === true;
  }

  private end(): Effects<Query> {
    this.hasEnded = true;
    const late = [...this.inFlight].filter(({ isLate }) => isLate);
    return [{ kind: 'respond', result: late.map(({ to }) => to) }];
  }
}
