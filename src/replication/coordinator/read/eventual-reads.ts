/** The entry of an eventual read: plans it, has the driver run its machine, and turns the outcome into a result. */

import { type Container, dotsOf } from '../../../core/causality/container.ts';
import { type Dot, sameDot } from '../../../core/causality/dot.ts';
import { type DotSet, dotSetOf, EMPTY_DOTS, hasDot, without } from '../../../core/causality/dot-set.ts';
import { isSloppyBucket } from '../../../core/cluster/bucket-properties.ts';
import { objectKey } from '../../../core/ids.ts';
import { withoutLosersTo } from '../../../core/races/winner-remnants.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { GetRequest, GetResult, SiblingView } from '../api.ts';
import { type CoordinatorDeps, localZone } from '../coordinator-deps.ts';
import type { Channels } from '../driver/channel.ts';
import { type DrivenRequest, drive } from '../driver/driver.ts';
import type { Exchange } from '../driver/exchange.ts';
import type { ReadExplanation } from '../explanation.ts';
import { missedConversion, requireClientView } from '../outdated-view.ts';
import type { Recovery } from '../restartable-request.ts';
import { requireQuorum } from '../routing/request-plan.ts';
import { contextOfRead, visibleSiblings } from '../visible-siblings.ts';
import { explainRead } from './explain-read.ts';
import { ReadMachine, type ReadOutcome } from './read-machine.ts';
import type { PlannedRead, ReadMessage, ReadReply } from './read-messages.ts';

export interface ReadDeps extends CoordinatorDeps {
  readonly readChannels: Channels<ReadMessage, ReadReply>;
}

export function readEventual(deps: ReadDeps, request: GetRequest, recovery?: Recovery<GetResult>): Promise<GetResult> {
  return new Promise((resolve, reject) => drive(deps, new ClientRead(deps, request, recovery, resolve, reject)));
}

/** A strict read for this node's own use. Returns the merge of the owners' replies. Errors: those of reads. */
export function readMerged(deps: ReadDeps, target: ReadTarget, timeoutMs: number): Promise<Container> {
  return new Promise((resolve, failed) => {
    const machine = new ReadMachine(planRead(deps, target, false));
    const done = ({ container }: ReadOutcome): void => resolve(container);
    drive(deps, { machine, channels: deps.readChannels, timeoutMs, done, failed });
  });
}

type ReadTarget = Pick<PlannedRead, 'view' | 'key' | 'quorum' | 'zone'>;

/** Errors: not-ready, bad-parameter. */
function targetOf(deps: ReadDeps, { bucket, key, r, pr }: GetRequest): ReadTarget {
  const view = requireClientView(deps);
  return {
    view,
    key: objectKey(bucket, key),
    quorum: requireQuorum(view, 'r', bucket, r, pr),
    zone: localZone(deps, view),
  };
}

function planRead(deps: ReadDeps, { view, key, quorum, zone }: ReadTarget, isSloppy: boolean): PlannedRead {
  const partition = deps.partitionOf(key);
  const plan = deps.plans.plan(view, partition, isSloppy);
  const requirements = plan.requirementsOf(quorum, zone);
  return { epoch: view.epoch, partition, key, self: deps.self, zone, view, plan, quorum, requirements };
}

/** What the driver needs of one read. It is a class, so that a read allocates no closures for it. */
class ClientRead implements DrivenRequest<ReadMessage, ReadReply, ReadOutcome, ReadExplanation> {
  readonly machine: ReadMachine;
  readonly channels: Channels<ReadMessage, ReadReply>;
  readonly timeoutMs: number;
  private readonly read: PlannedRead;

  constructor(
    private readonly deps: ReadDeps,
    readonly request: GetRequest,
    private readonly recovery: Recovery<GetResult> | undefined,
    private readonly resolve: (result: GetResult | Promise<GetResult>) => void,
    private readonly reject: (error: unknown) => void,
  ) {
    const target = targetOf(deps, request);
    this.read = planRead(deps, target, request.sloppy ?? isSloppyBucket(target.view.state, request.bucket));
    this.machine = new ReadMachine(this.read);
    this.channels = deps.readChannels;
    this.timeoutMs = request.timeoutMs;
  }

  explain(exchanges: readonly Exchange<ReadMessage, ReadReply>[], outcome: ReadOutcome | StoreError): ReadExplanation {
    const result = outcome instanceof StoreError ? undefined : outcome.container;
    return explainRead(this.read, exchanges, this.machine.quorumMs, result);
  }

  done(outcome: ReadOutcome, explanation: ReadExplanation | undefined): void {
    const error = missedConversion(this.deps, this.read.view, this.read.key, outcome.container);
    if (error !== undefined) return this.reject(error);
    const result = resultOf(this.deps, this.read, this.request.dot, outcome);
    this.resolve(explanation === undefined ? result : { ...result, explanation });
  }

  failed(error: unknown, startedMs: number): void {
    if (this.recovery === undefined) this.reject(error);
    else this.resolve(this.recovery.recover(error, startedMs));
  }
}

/** With `dot`, the client has asked for only that sibling. */
function resultOf(
  deps: ReadDeps,
  { view, key }: PlannedRead,
  dot: Dot | undefined,
  { container, replaced, quorum }: ReadOutcome,
): GetResult {
  // The owner that still has a replaced winner deletes its losers as soon as it gets this result.
  const kept = replaced.length > 0 ? withoutLosersTo(replaced, container.siblings) : container.siblings;
  const all = visibleSiblings(deps, key, kept);
  const siblings = dot === undefined ? all : all.filter((one) => sameDot(one.dot, dot));
  const seen = dot === undefined ? container : { ...container, context: contextOfSibling(dot, siblings, container) };
  const keptExpiresMs = all.length === 0 ? deps.replicas.keptExpiry(kept) : undefined;
  const result = { siblings, context: contextOfRead(deps, view, key, seen, siblings), quorum };
  return keptExpiresMs === undefined ? result : { ...result, keptExpiresMs };
}

/**
 * Covers the sibling or its CRDT entries, also if it was deleted. Other deleted dots may be copies of a sibling that the
 * client has not read, and a write that covers one copy replaces all (rule ranked-races).
 */
function contextOfSibling(asked: Dot, returned: readonly SiblingView[], container: Container): DotSet {
  if (returned.length > 0) return dotSetOf(returned.flatMap(({ dot, merged }) => merged?.dots ?? [dot]));
  return hasDot(container.context, asked) ? without(dotSetOf([asked]), dotsOf(container)) : EMPTY_DOTS;
}
