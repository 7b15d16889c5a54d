/** Asks the owners of partitions what has changed, and finds one for each that can tell. */
import { ByteWriter } from '../core/bytes.ts';
import type { DotSet } from '../core/causality/dot-set.ts';
import type { NodeId, Partition } from '../core/ids.ts';
import type { KeyRange } from '../core/key-range.ts';
import { StoreError } from '../errors.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import { endsWithin } from '../ports.ts';
import { METHOD } from '../protocol.ts';
import { WATCH_MS } from '../replica/change-signal.ts';
import {
  type ChangesRequest,
  changedKeys,
  type PartChanges,
  type PartKnown,
  readChanges,
  writeChangesRequest,
} from '../replica/changed-keys.ts';
import type { ListedKey } from '../replica/key-listing.ts';
import type { Calls } from '../rpc/calls.ts';
import type { CoordinatorDeps } from './coordinator-deps.ts';
import { askOwner, askOwners, type PartitionQuestion } from './owners.ts';

/** An owner that has everything that the reader has seen, and its clock. */
export interface AbleOwner {
  readonly owner: NodeId;
  readonly clock: DotSet;
}

/** The combined answers of a partition's owners. */
export interface Told {
  /** From the first owner that remembers all writes that the reader lacks. */
  readonly changes?: AbleOwner & { readonly entries: readonly ListedKey[] };
  /** The first owner that has everything that the reader has seen, but has forgotten the changes since. */
  readonly forgotten?: AbleOwner;
  /** Number of owners that have forgotten them. */
  readonly forgetful: number;
  /** True only if every owner has forgotten them: an unreachable one keeps it false. */
  readonly isAll: boolean;
  /** Whether any owner has responded, even if it cannot tell. */
  readonly isHeard: boolean;
}

/** Owners respond in less than a second, even under load. One that hangs is soon considered down, and no longer asked. */
const CALL_MS = 3000;
/** Hedging delay, after which the next owner is asked as well. */
const PATIENCE_MS = 500;

/** A partition, and the answers of its owners. */
interface Question extends PartitionQuestion {
  readonly part: PartKnown;
  /** Includes owners that cannot be asked. */
  readonly ownerCount: number;
  told: Omit<Told, 'isAll'>;
}

export class ChangeQuestions {
  /** When each other node was last subscribed to, by node and bucket. */
  private readonly watched = new Map<string, number>();

  constructor(private readonly deps: CoordinatorDeps) {}

  /**
   * Asks one owner of each partition, preferably this node. If that one is behind the reader, does not remember the changes, or is slow, the next is
   * asked.
   */
  async ask(
    bucket: string,
    view: MembershipView,
    range: KeyRange,
    parts: readonly PartKnown[],
  ): Promise<ReadonlyMap<Partition, Told>> {
    const questions = parts.map((part) => this.questionOf(view, part));
    const replies: Promise<void>[] = [];
    await askOwners(questions, (owner, those) => {
      const request = { epoch: view.epoch, range, parts: those.map(({ part }) => part) };
      const reply = this.askOwner(bucket, owner, request).then((told) => take(owner, those, told));
      replies.push(reply);
      return endsWithin(this.deps.clock, PATIENCE_MS, reply);
    });
    if (questions.some(({ missing }) => missing > 0)) await Promise.all(replies);
    return new Map(
      questions.map(({ part, ownerCount, told }) => [
        part.partition,
        { ...told, isAll: told.forgetful === ownerCount },
      ]),
    );
  }

  private questionOf(view: MembershipView, part: PartKnown): Question {
    const present = this.deps.plans.plan(view, part.partition, false).contacts.filter(({ seen }) => seen !== 'suspect');
    const owners = present.map(({ node }) => node.id);
    return {
      part,
      owners,
      asked: 0,
      missing: 1,
      ownerCount: view.readersOf(part.partition).length,
      told: { forgetful: 0, isHeard: false },
    };
  }

  /** Undefined if the owner does not respond, or refuses. */
  private async askOwner(
    bucket: string,
    owner: NodeId,
    request: ChangesRequest,
  ): Promise<readonly PartChanges[] | undefined> {
    const { self, calls } = this.deps;
    try {
      if (owner === self) return await changedKeys(this.deps, request);
    } catch (error) {
      if (error instanceof StoreError) return undefined;
      throw error;
    }
    this.watch(bucket, owner);
    return askForChanges(calls, owner, request, CALL_MS);
  }

  /** Subscribes to the owner's change notifications for a while. */
  private watch(bucket: string, owner: NodeId): void {
    const { calls, clock } = this.deps;
    const nowMs = clock.monotonicMs();
    const name = `${owner}/${bucket}`;
    if (nowMs - (this.watched.get(name) ?? Number.NEGATIVE_INFINITY) < WATCH_MS / 3) return;
    for (const [other, atMs] of this.watched) if (nowMs - atMs > WATCH_MS) this.watched.delete(other);
    this.watched.set(name, nowMs);
    calls.notify(owner, METHOD.watch, new ByteWriter().string(bucket).view());
  }
}

/** Asks another node. Undefined if it does not respond in time, or refuses. */
export function askForChanges(
  calls: Calls,
  owner: NodeId,
  request: ChangesRequest,
  withinMs: number,
): Promise<readonly PartChanges[] | undefined> {
  const message = new ByteWriter();
  writeChangesRequest(message, request);
  return askOwner(calls, owner, METHOD.changes, message.view(), withinMs, readChanges);
}

/** Applies an owner's answer. Partitions that it omits cannot be read there, or the reader has seen writes that the owner lacks. */
function take(owner: NodeId, questions: readonly Question[], reply: readonly PartChanges[] | undefined): void {
  if (reply === undefined) return;
  const byPartition = new Map(reply.map((one) => [one.partition, one]));
  for (const question of questions) {
    const { told } = question;
    const { clock, entries } = byPartition.get(question.part.partition) ?? {};
    if (clock === undefined) question.told = { ...told, isHeard: true };
    else if (entries === undefined)
      question.told = {
        ...told,
        isHeard: true,
        forgetful: told.forgetful + 1,
        forgotten: told.forgotten ?? { owner, clock },
      };
    else {
      question.told = { ...told, isHeard: true, changes: told.changes ?? { owner, clock, entries } };
      question.missing = 0;
    }
  }
}
