/**
 * What clients asked for and were told, kept by the test: the cluster is judged by it.
 *
 * Every write has an id, which its value carries. Times are of one clock, in ms.
 */

/**
 * `refused`: certainly not applied. `unknown`: may have been applied, or may yet be. A write that is under way is
 * unknown.
 */
export type Outcome = 'acknowledged' | 'unknown' | 'refused';

export interface Write {
  readonly id: string;
  readonly kind: 'put' | 'delete';
  /** Sent without a context: it replaces what it has read. */
  readonly isBlind: boolean;
  /**
   * The writes that it replaces: those that its client had been shown, by the context that it sent. Of a blind one,
   * those that its answer names; an unknown one has none, and a write whose own name was never told, being unknown, is
   * in none.
   */
  readonly replaced: readonly string[];
  readonly startMs: number;
  /** When the client was told; undefined while it is not. */
  readonly endMs: number | undefined;
  readonly outcome: Outcome;
  /** The node that carried it out, where the answer says so. */
  readonly coordinator?: string;
  /** The owners that had it durably when the client was told, where the answer says so. */
  readonly heldBy?: readonly string[];
  /** The nodes whose summaries fixed it. */
  readonly readFrom?: readonly string[];
}

/** What the answer to an acknowledged write says of it. */
export interface Told extends Pick<Write, 'readFrom'> {
  /** Its own dot: what contexts call it. */
  readonly dot: string;
  /** Whether the answer's context has another dot: a blind write has replaced that, or found it replaced. */
  readonly covered: Pick<readonly string[], 'includes'>;
  readonly coordinator: string;
  readonly heldBy: readonly string[];
}

/** A read that was answered, and the writes whose values it showed. */
export interface Read {
  readonly shown: readonly string[];
  readonly startMs: number;
  readonly endMs: number;
}

export interface KeyHistory {
  readonly key: string;
  /**
   * Every request of this key asked for a quorum of owners and no stand-ins: reads see what was acknowledged before
   * them.
   */
  readonly isStrict: boolean;
  readonly writes: readonly Write[];
  readonly reads: readonly Read[];
}

/** A write under way. */
export interface OpenWrite {
  readonly id: string;
  readonly key: string;
  readonly kind: Write['kind'];
  readonly isBlind: boolean;
  /** The writes that its client had been shown, by the context that it sends. */
  readonly seen: readonly string[];
}

/** How the write ended, and what an answer that acknowledged it told. */
type EndWrite = (outcome: Outcome, told?: Told) => void;

interface Keeping {
  readonly isStrict: boolean;
  readonly writes: Map<string, Write>;
  /** By the write's id. */
  readonly told: Map<string, Told>;
  readonly reads: Read[];
}

export class Ledger {
  /** `kind outcome` of each request that has ended: how many. */
  readonly totals = new Map<string, number>();
  private readonly keys = new Map<string, Keeping>();

  constructor(private readonly nowMs: () => number = () => performance.now()) {}

  /** To be called before anything is sent. The result says how it ended. */
  beginWrite(isStrict: boolean, { id, key, kind, isBlind, seen }: OpenWrite): EndWrite {
    const { writes, told } = this.keeping(key, isStrict);
    if (writes.has(id)) throw new Error(`two writes with the id ${id}`);
    const open = { startMs: this.nowMs(), endMs: undefined, outcome: 'unknown' } as const;
    const write: Write = { id, kind, isBlind, replaced: seen, ...open };
    writes.set(id, write);
    return (outcome, answer) => {
      writes.set(id, { ...write, outcome, endMs: this.nowMs() });
      if (answer !== undefined) told.set(id, answer);
      this.count(`${isBlind ? 'blind ' : ''}${kind} ${outcome}`);
    };
  }

  /** The result takes what the read showed; undefined when it was not answered. */
  beginRead(isStrict: boolean, key: string): (shown: readonly string[] | undefined) => void {
    const { reads } = this.keeping(key, isStrict);
    const startMs = this.nowMs();
    return (shown) => {
      this.count(shown === undefined ? 'get failed' : 'get answered');
      if (shown !== undefined) reads.push({ shown, startMs, endMs: this.nowMs() });
    };
  }

  histories(): readonly KeyHistory[] {
    return [...this.keys].map(([key, { isStrict, writes, told, reads }]) => {
      const replaced = replacedByBlind(writes, told);
      return {
        key,
        isStrict,
        reads: [...reads],
        writes: [...writes.values()].map((write) => completed(write, told, replaced)),
      };
    });
  }

  private keeping(key: string, isStrict: boolean): Keeping {
    let keeping = this.keys.get(key);
    if (keeping === undefined) {
      keeping = { isStrict, writes: new Map(), told: new Map(), reads: [] };
      this.keys.set(key, keeping);
    }
    return keeping;
  }

  private count(what: string): void {
    this.totals.set(what, (this.totals.get(what) ?? 0) + 1);
  }
}

/** Every later context covers a write again. The first few say enough about it. */
const REPLACERS_MAX = 8;

/** By the id of a blind write. `told` is in the order of the answers. */
function replacedByBlind(writes: Keeping['writes'], told: Keeping['told']): ReadonlyMap<string, readonly string[]> {
  const blind = [...told].filter(([id]) => writes.get(id)?.isBlind);
  const replaced = new Map(blind.map(([id]) => [id, [] as string[]]));
  for (const [id, { dot }] of told) {
    const startMs = writes.get(id)?.startMs ?? 0;
    let left = REPLACERS_MAX;
    for (const [by, { covered }] of blind) {
      if (by === id || (writes.get(by)?.endMs ?? 0) < startMs || !covered.includes(dot)) continue;
      replaced.get(by)?.push(id);
      if (--left === 0) break;
    }
  }
  return replaced;
}

/** With what its answer told. */
function completed(write: Write, told: Keeping['told'], replaced: ReadonlyMap<string, readonly string[]>): Write {
  const answer = told.get(write.id);
  if (answer === undefined) return write;
  const { dot: _, covered: __, ...facts } = answer;
  return { ...write, ...facts, replaced: replaced.get(write.id) ?? write.replaced };
}

/**
 * The names of the keys that several clients write. Each place (`blind-strict-3`) has one after the other: a blind
 * write whose outcome is unknown may have replaced anything that was there, and would excuse the loss of all that was
 * written before and soon after it. So from then on the place has another key, and the one before is left as it is
 * until it is judged.
 */
export class SharedKeys {
  private readonly generations = new Map<string, number>();

  at(place: string): string {
    return `${place}.${this.generations.get(place) ?? 0}`;
  }

  /** Nobody chooses the key any more. */
  leave(key: string): void {
    const place = key.slice(0, key.lastIndexOf('.'));
    if (this.at(place) === key) this.generations.set(place, (this.generations.get(place) ?? 0) + 1);
  }
}
