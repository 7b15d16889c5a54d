/**
 * Judges what a cluster shows by what its clients were told.
 *
 * A write replaces values in one step, at its coordinator, between its start and its *end*: when it was acknowledged
 * or, where its outcome is unknown, `lateMs` after its start. Replication, hints and repair spread later what was done
 * then, and nothing more.
 *
 * What it has *replaced* is known by the context that its client sent or, when it was blind, by the one in its answer.
 * An unknown write has no answer, and contexts call it by a name that nobody was told. So where one of the two is
 * unknown, a blind write *may* have replaced another one, unless it had ended before that one began. The
 * same holds between two blind writes that have read, since the higher one wins without covering the other. But a
 * delete has not won if a strict read has shown the put after it.
 *
 * A write *counts* among some values when it is one of them, when a delete has or may have replaced it, or when a put
 * that has or may have replaced it counts. Of the writes of one key that were not refused:
 *
 * 1. lost: in the end every acknowledged put counts among the values that are there.
 * 2. back: in the end no value is there that an acknowledged write has replaced.
 * 3. kept: nor one that an acknowledged blind write had to replace, since that began after the value was acknowledged,
 *    and it has read an owner that had acknowledged the value. Otherwise all of them may have missed the value, which stays as a sibling: no
 *    promise is broken then, and {@link survivors} counts them.
 * 4. invented: no value is ever shown that nobody wrote, or whose write was refused.
 * 5. stale: a strict read shows no less than (1) of the writes acknowledged before it, and nothing that (2) or (3)
 *    forbids by then.
 * 6. disagreement: in the end every copy and every node shows the same values under the same dots, and at each look the
 *    same context. From one look to the next ended actors may be retired: that is the same context, written in another
 *    way.
 */
import type { KeyHistory, Read, Write } from './ledger.ts';

/** What one node showed of a key, in the end. */
export interface Showing {
  /** `n1` or `n1's own copy`. */
  readonly by: string;
  /** Those of one look were asked for at the same time. */
  readonly look: 'own copies' | 'through nodes';
  readonly ids: readonly string[];
  /** Names the dots; empty where nothing is there. */
  readonly etag: string;
  /** The dots of the context. Its receipts may differ: each owner drops a tombstone in its own time. */
  readonly context: string;
}

export interface Violation {
  readonly kind: 'lost' | 'back' | 'kept' | 'invented' | 'stale' | 'disagreement' | 'not linearizable';
  readonly key: string;
  readonly text: string;
}

/**
 * `showings`: at least one for each key that was written. `lateMs`: when a write whose outcome is unknown has ended.
 */
export function checkKey(history: KeyHistory, showings: readonly Showing[], lateMs: number): readonly Violation[] {
  const judge = new KeyJudge(history, lateMs);
  const shown = valuesIn(showings);
  const texts: readonly (readonly [Violation['kind'], readonly string[]])[] = [
    ['lost', judge.lost(showings)],
    ['back', judge.back(shown, Number.POSITIVE_INFINITY)],
    ['kept', judge.kept(shown, Number.POSITIVE_INFINITY)],
    ['invented', judge.invented([...shown, ...history.reads.flatMap((read) => read.shown)])],
    ['stale', history.isStrict ? history.reads.flatMap((read) => judge.stale(read)) : []],
    ['disagreement', disagreements(showings)],
  ];
  return texts.flatMap(([kind, found]) => found.map((text) => ({ kind, key: history.key, text })));
}

/**
 * The values that are there although a blind write was acknowledged that began after they were: those that took it may
 * have missed them.
 */
export function survivors({ writes }: KeyHistory, showings: readonly Showing[]): readonly string[] {
  const shown = valuesIn(showings);
  const values = writes.filter(({ id }) => shown.includes(id));
  return values.filter((value) => writes.some((write) => isLaterBlind(write, value))).map(({ id }) => id);
}

function valuesIn(showings: readonly Showing[]): readonly string[] {
  return [...new Set(showings.flatMap(({ ids }) => ids))];
}

/** Those who show something else than the first, or under another context than the first of their look. */
export function disagreements(showings: readonly Showing[]): readonly string[] {
  const [first] = showings;
  if (first === undefined) return ['nobody was asked for it'];
  return showings.flatMap((other) => {
    const firstOfLook = showings.find(({ look }) => look === other.look) ?? first;
    if (valuesOf(other) !== valuesOf(first)) return [`${say(first)}, ${say(other)}`];
    return other.context === firstOfLook.context ? [] : [`${say(firstOfLook)}, ${say(other)}`];
  });
}

export function showTheSameValues([first, ...others]: readonly Showing[]): boolean {
  return first === undefined || others.every((other) => valuesOf(other) === valuesOf(first));
}

function valuesOf({ ids, etag }: Showing): string {
  return JSON.stringify([[...ids].sort(), etag]);
}

function say({ by, ids, etag, context }: Showing): string {
  return `${by} shows ${ids.join(' and ') || 'nothing'} (${etag}, context ${context})`;
}

/** The acknowledged puts that had to count at some moment. */
interface Standing {
  readonly sinceMs: number;
  readonly puts: readonly Write[];
}

class KeyJudge {
  private readonly writes: ReadonlyMap<string, Write>;
  /** The latest first: they excuse the most. */
  private readonly blind: readonly Write[];
  private readonly replacedBy = new Map<string, Write[]>();
  /** When the last strict read that has shown a value began. */
  private readonly lastShownMs = new Map<string, number>();
  private readonly standing: readonly Standing[];

  constructor(
    { writes, reads, isStrict }: KeyHistory,
    private readonly lateMs: number,
  ) {
    const taken = writes.filter(({ outcome }) => outcome !== 'refused');
    this.writes = new Map(taken.map((write) => [write.id, write]));
    this.blind = taken.filter(({ isBlind }) => isBlind).sort((a, b) => b.startMs - a.startMs);
    for (const write of taken) {
      for (const id of write.replaced) this.replacedBy.set(id, [...(this.replacedBy.get(id) ?? []), write]);
    }
    for (const { shown, startMs } of isStrict ? reads : [])
      for (const id of shown) this.lastShownMs.set(id, Math.max(startMs, this.lastShownMs.get(id) ?? startMs));
    this.standing = this.standings(taken.filter(isAcknowledged).sort((a, b) => a.endMs - b.endMs));
  }

  /**
   * Judged by each showing of its own: a value that one node has and another has not is lost to the clients of that
   * other one.
   */
  lost(showings: readonly Showing[]): readonly string[] {
    const contents = new Map(showings.map((showing) => [[...showing.ids].sort().join(), showing]));
    return [...contents.values()].flatMap(({ by, ids }) =>
      this.missing(ids, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY).map(
        (write) =>
          `${describe(write)} neither is there nor was replaced: ${by} shows ${ids.join(' and ') || 'nothing'}`,
      ),
    );
  }

  back(shown: readonly string[], beforeMs: number): readonly string[] {
    return shown.flatMap((id) =>
      (this.replacedBy.get(id) ?? [])
        .filter((write) => isAcknowledged(write) && write.endMs < beforeMs)
        .map((write) => `${id} is shown, which ${describe(write)} replaced`),
    );
  }

  kept(shown: readonly string[], beforeMs: number): readonly string[] {
    return shown.flatMap((id) => {
      const value = this.writes.get(id);
      if (value === undefined) return [];
      return this.blind
        .filter((write) => hadToReplace(write, value) && !write.replaced.includes(id) && write.endMs < beforeMs)
        .map(
          (write) => `${id} is shown, which ${describe(write)} had to replace: ${ownerOfBoth(write, value)} has both`,
        );
    });
  }

  invented(shown: readonly string[]): readonly string[] {
    const strange = new Set(shown.filter((id) => this.writes.get(id)?.kind !== 'put'));
    return [...strange].map((id) => `${id} is shown, and nobody wrote it, or its write was refused`);
  }

  stale({ shown, startMs, endMs }: Read): readonly string[] {
    const when = `the read of ${startMs.toFixed(0)}..${endMs.toFixed(0)} ms showed ${shown.join(' and ') || 'nothing'}`;
    return [
      ...this.missing(shown, startMs, endMs).map((write) => `${when}: ${describe(write)} was missing`),
      ...[...this.back(shown, startMs), ...this.kept(shown, startMs)].map((text) => `${when}: ${text}`),
    ];
  }

  /**
   * Of the puts acknowledged before `ackedMs`: those that do not count among the shown, by what had begun before
   * `begunMs`.
   */
  private missing(shown: readonly string[], ackedMs: number, begunMs: number): readonly Write[] {
    const there = new Set(shown);
    const { puts = [] } = this.standing.findLast(({ sinceMs }) => sinceMs < ackedMs) ?? {};
    return puts.filter((write) => !this.counts(write, there, begunMs));
  }

  /**
   * After each acknowledgement the puts that do not count by one acknowledged later, or by a delete: who misses none of
   * these misses none at all.
   */
  private standings(acknowledged: readonly Acknowledged[]): readonly Standing[] {
    let puts: readonly Write[] = [];
    return acknowledged.map((write) => {
      const there = new Set([write.id]);
      const others = puts.filter((put) => !this.counts(put, there, write.endMs));
      puts = write.kind === 'put' ? [...others, write] : others;
      return { sinceMs: write.endMs, puts };
    });
  }

  private counts(write: Write, shown: ReadonlySet<string>, begunMs: number, visited = new Set<string>()): boolean {
    if (shown.has(write.id)) return true;
    if (visited.has(write.id)) return false;
    visited.add(write.id);
    return this.replacing(write).some(
      (other) => other.startMs < begunMs && (other.kind === 'delete' || this.counts(other, shown, begunMs, visited)),
    );
  }

  /** Those that have replaced it, and those that may have. */
  private replacing(write: Write): readonly Write[] {
    const mayHave = this.blind.filter(
      (other) =>
        other !== write &&
        !isToldOf(other, write) &&
        this.endOf(other) > write.startMs &&
        !this.hasOutlasted(write, other),
    );
    return [...(this.replacedBy.get(write.id) ?? []), ...mayHave];
  }

  private hasOutlasted(write: Write, other: Write): boolean {
    const shownMs = this.lastShownMs.get(write.id) ?? Number.NEGATIVE_INFINITY;
    return other.kind === 'delete' && isAcknowledged(other) && isAcknowledged(write) && shownMs > other.endMs;
  }

  private endOf(write: Write): number {
    return isAcknowledged(write) ? write.endMs : write.startMs + this.lateMs;
  }
}

type Acknowledged = Write & { readonly endMs: number };

function isAcknowledged(write: Write): write is Acknowledged {
  return write.outcome === 'acknowledged' && write.endMs !== undefined;
}

/** Whether the answer to the blind write says if it has replaced the other one. */
function isToldOf(blind: Write, other: Write): boolean {
  const isRanked = ({ isBlind, readFrom = [] }: Write): boolean => isBlind && readFrom.length > 0;
  const mayWin = isRanked(blind) && isRanked(other);
  return isAcknowledged(blind) && isAcknowledged(other) && !mayWin;
}

/** Whether the blind write was acknowledged, and began when the value had been. */
function isLaterBlind(write: Write, value: Write): write is Acknowledged {
  return write.isBlind && isAcknowledged(write) && isAcknowledged(value) && value.endMs < write.startMs;
}

function hadToReplace(write: Write, value: Write): write is Acknowledged {
  return isLaterBlind(write, value) && ownerOfBoth(write, value) !== undefined;
}

function ownerOfBoth({ coordinator, heldBy = [], readFrom = [] }: Write, value: Write): string | undefined {
  if (readFrom.length > 0) return value.heldBy?.find((owner) => readFrom.includes(owner));
  return value.heldBy?.find((owner) => owner === coordinator || heldBy.includes(owner));
}

function describe({ id, kind, isBlind, outcome, startMs, endMs }: Write): string {
  const times = `${startMs.toFixed(0)}..${endMs?.toFixed(0) ?? ''} ms`;
  return `the ${outcome} ${isBlind ? 'blind ' : ''}${kind} ${id} (${times})`;
}
