/** Draws the calls for the keys of a retry plan. */

import type { Step } from '../../../src/core/crdt/operation.ts';
import type { CrdtType } from '../../../src/core/versions/version.ts';
import type { RetriedOperation } from '../workloads/retries/calls.ts';
import { incrementOf, MAP_FIELDS } from '../workloads/typed-operations.ts';
import type { Dice } from '../world/chance.ts';
import type { ClusterShape } from './plan.ts';

/** The time for the calls before a stall, and for those after it. */
export const PRELUDE_MS = 400;
export const AFTERMATH_MS = 500;
/** More entries than the summary of a read lists. */
const LARGE_MEMBERS = 70;
const LONG_TTL_MS = 600_000;

export interface Stall {
  /**
   * `stored`: the node is cut off as it stores an attempt. `slow`: some of its links are slow in one direction, so it
   * misses writes, or gets the replies to its reads late. Otherwise attempts wait, and begin when the stall ends.
   */
  readonly kind: 'stored' | 'slow' | 'paused' | 'held' | 'held and cut off';
  readonly node: number;
  readonly atMs: number;
  readonly forMs: number;
}

/** Shares of the calls of one run. */
export interface Habits {
  readonly weak: number;
  readonly sloppy: number;
  readonly unnamed: number;
  readonly ageless: number;
  /** Of the keys. */
  readonly large: number;
}

/** What the calls for one key have in common. */
interface Subject {
  readonly key: number;
  readonly type: CrdtType;
  readonly clients: number;
  /** The field of a map that most calls change. */
  readonly field: string;
  readonly stall: Stall;
  /** The node to which each client turns first. */
  readonly homes: readonly number[];
  increments: number;
}

/** Shares of the calls. */
interface Mix {
  readonly removals: number;
  readonly expiries: number;
}

const PLAIN: Mix = { removals: 0, expiries: 0 };

export class CallDrawer {
  readonly drawn: RetriedOperation[] = [];
  private keys = 0;

  constructor(
    private readonly dice: Dice,
    private readonly shape: ClusterShape,
    private readonly habits: Habits,
  ) {}

  /** Each key gets few calls, because a further removal or `ttl` would excuse any loss before it. */
  drawKey(stall: Stall): void {
    const { dice } = this;
    const { atMs, forMs } = stall;
    const subject = this.newSubject(stall);
    const mix = { removals: dice.pick([0, 0.3, 0.5]), expiries: dice.pick([0, 0, 0.2, 0.5]) };
    if (subject.type !== 'counter' && dice.chance(this.habits.large)) this.fill(subject);
    for (let count = dice.whole(0, 3); count > 0; count--)
      this.add(subject, atMs - dice.whole(30, PRELUDE_MS - 50), {
        removals: mix.removals / 2,
        expiries: mix.expiries / 3,
      });
    const theme = dice.pick(['undo', 'lift', 'any', stall.kind === 'slow' ? 'roam' : 'any'] as const);
    if (theme === 'undo') this.undo(subject, this.abandon(subject, 0, { ...mix, removals: 0 }));
    else if (theme === 'lift') this.lift(subject);
    else if (theme === 'roam') this.roam(subject, mix);
    else this.abandon(subject, 0, mix);
    for (let client = 1; client < subject.clients; client++)
      if (dice.chance(theme === 'any' ? 0.7 : 0.2))
        this.abandon(subject, client, { ...mix, removals: mix.removals / 2 });
    const laterMs = () => atMs + (forMs + AFTERMATH_MS / 2) * dice.next() ** dice.pick([1, 2]);
    for (let count = dice.whole(0, theme === 'any' ? 6 : 2); count > 0; count--) this.add(subject, laterMs(), mix);
    for (let count = dice.whole(0, 3); count > 0; count--)
      this.add(subject, laterMs() + AFTERMATH_MS / 2, PLAIN, { kind: 'get', steps: [] });
  }

  /** One client reads a key, updates it, and deletes it with the old context. Then it may update and delete once more. */
  drawOldDelete(stall: Stall): void {
    const { dice } = this;
    const subject = this.newSubject(stall);
    const call = (atMs: number, given: Partial<RetriedOperation> = {}) =>
      this.add(subject, atMs, PLAIN, { client: 0, ...given });
    const update = (atMs: number) => call(atMs, dice.chance(0.5) ? { ttlMs: dice.pick([300, LONG_TTL_MS]) } : {});
    const get = { kind: 'get', steps: [] } as const;
    const firstMs = stall.atMs - PRELUDE_MS + 20;
    update(firstMs);
    call(firstMs + 1, get);
    const laterMs = dice.pick([firstMs + 2, stall.atMs + 1]);
    update(laterMs);
    call(laterMs + 1);
    let atMs = stall.atMs + stall.forMs + dice.whole(0, AFTERMATH_MS / 2);
    for (let count = dice.whole(1, 2); count > 0; count--) {
      call(atMs++, { ...get, readsAll: true });
      call(atMs++, { kind: 'delete', steps: [], context: 'earlier' });
      call(atMs++, { ...get, readsAll: true });
      if (dice.chance(0.5)) call(atMs++);
    }
  }

  private newSubject(stall: Stall): Subject {
    const { dice } = this;
    return {
      ...{ key: this.keys++, type: dice.pick(['counter', 'set', 'set', 'map', 'map', 'map']), stall, increments: 0 },
      ...{ clients: dice.whole(2, 3), field: dice.pick(Object.values(MAP_FIELDS)) },
      homes: [0, 1, 2].map(() => this.otherNode(stall)),
    };
  }

  /** Makes the value large. */
  private fill(subject: Subject): void {
    const field = subject.type === 'map' ? 'padding' : '';
    const steps = Array.from({ length: LARGE_MEMBERS }, (_, at): Step => ({ kind: 'add', field, member: `p${at}` }));
    this.add(subject, subject.stall.atMs - PRELUDE_MS + 20, PLAIN, { steps });
  }

  /** The client's next call removes or replaces what it has written. */
  private undo(subject: Subject, { client, atMs, steps }: RetriedOperation): void {
    const { dice } = this;
    const [step] = steps;
    if (step?.kind === 'assign' && dice.chance(0.5)) {
      this.add(subject, atMs + 1, PLAIN, { client, steps: [this.change(subject, step.field)] });
    } else if (step === undefined || subject.type === 'counter' || dice.chance(0.2)) {
      this.add(subject, atMs + 1, PLAIN, { client, kind: 'delete', steps: [] });
    } else {
      const member = step.kind === 'add' ? step.member : undefined;
      this.add(
        subject,
        atMs + 1,
        { removals: 1, expiries: 0 },
        { client, kind: 'change', steps: [{ kind: 'remove', field: step.field, member }] },
      );
    }
  }

  /** The abandoned attempt has a short `ttl`. The client's next call lifts it, and another follows when it has passed. */
  private lift(subject: Subject): void {
    const { dice } = this;
    const { forMs, kind } = subject.stall;
    const ttlMs = dice.whole(200, Math.max(200, kind === 'stored' ? 0.8 * forMs : forMs));
    const { client, atMs } = this.abandon(subject, 0, PLAIN, { ttlMs });
    this.add(subject, atMs + 1, PLAIN, { client, ttlMs: dice.chance(0.3) ? LONG_TTL_MS : 'never' });
    if (dice.chance(0.7)) this.add(subject, atMs + ttlMs + dice.whole(0, 150), PLAIN, { client });
  }

  /** The client turns to the stalled node and to others by turns, so each call must follow what its node has missed. */
  private roam(subject: Subject, { expiries }: Mix): void {
    const { dice } = this;
    const { stall } = subject;
    for (let count = 0; count < 4; count++) {
      const nodes = [count % 2 === 0 ? this.otherNode(stall) : stall.node, this.otherNode(stall)];
      const context = count > 0 && dice.chance(0.5) ? ({ context: 'earlier' } as const) : {};
      this.add(subject, stall.atMs + count, { removals: 0, expiries: 2 * expiries }, { client: 0, nodes, ...context });
    }
  }

  private abandon(subject: Subject, client: number, mix: Mix, given: Partial<RetriedOperation> = {}): RetriedOperation {
    const { dice } = this;
    const { stall } = subject;
    const { kind, node, atMs, forMs } = stall;
    return this.add(subject, atMs + 0.3 * dice.next(), mix, {
      client,
      nodes: [node, dice.pick(subject.homes), this.otherNode(stall)],
      patienceMs: dice.pick([dice.whole(5, 100), dice.whole(5, 100), dice.whole(5, 500)]),
      ...(kind === 'stored' && { cutsOffMs: forMs }),
      ...(kind.startsWith('held') && { heldMs: forMs }),
      ...given,
    });
  }

  private add(subject: Subject, atMs: number, mix: Mix, given: Partial<RetriedOperation> = {}): RetriedOperation {
    const { dice, habits } = this;
    const { key, type, stall, homes } = subject;
    const { client = dice.whole(0, subject.clients - 1) } = given;
    const isRemoval = dice.chance(type === 'counter' ? mix.removals / 2 : mix.removals);
    const isDelete = isRemoval && (type === 'counter' || dice.chance(0.2));
    const steps = given.steps ?? (isDelete ? [] : isRemoval ? this.removal(subject) : this.update(subject, mix));
    const ttlMs = dice.chance(0.35)
      ? dice.pick([LONG_TTL_MS, 'never'] as const)
      : dice.whole(150, stall.forMs + AFTERMATH_MS);
    const first = dice.chance(0.8) ? (homes[client] ?? 0) : dice.whole(0, this.shape.nodes - 1);
    const operation: RetriedOperation = {
      ...{ id: this.drawn.length, atMs, client, type, key, kind: isDelete ? 'delete' : 'change', steps },
      ...(!isDelete && dice.chance(isRemoval ? mix.expiries / 3 : mix.expiries) && { ttlMs }),
      ...(dice.chance(isRemoval ? 0.5 : 0.1) && { context: dice.pick(['fresh', 'earlier'] as const) }),
      ...{ level: dice.chance(habits.weak) ? 'one' : 'quorum', sloppy: dice.chance(habits.sloppy) },
      headers: dice.chance(habits.unnamed) ? 'none' : dice.chance(habits.ageless) ? 'key' : 'key and age',
      nodes: [first, this.otherNode(stall), this.otherNode(stall)],
      patienceMs: dice.chance(0.15) ? dice.skewed(0, 30) : dice.pick([100, 500]),
      ...given,
    };
    this.drawn.push(operation);
    return operation;
  }

  private removal(subject: Subject): readonly Step[] {
    const field = this.fieldOf(subject);
    const isOfMember = field === '' || (field === MAP_FIELDS.tags && this.dice.chance(0.7));
    return [{ kind: 'remove', field, member: isOfMember ? this.member() : undefined }];
  }

  /** Now and then with a removal, or for two fields. */
  private update(subject: Subject, { removals }: Mix): readonly Step[] {
    const { dice } = this;
    const fields = new Set([this.fieldOf(subject), ...(dice.chance(0.2) ? [this.fieldOf(subject)] : [])]);
    const removal = subject.type !== 'counter' && dice.chance(removals / 5) ? this.removal(subject) : [];
    return [...removal, ...[...fields].map((field) => this.change(subject, field))];
  }

  private change(subject: Subject, field: string): Step {
    if (subject.type === 'counter' || field === MAP_FIELDS.visits)
      return { kind: 'increment', field, by: incrementOf(subject.increments++) };
    if (field === MAP_FIELDS.name) return { kind: 'assign', field, json: JSON.stringify(`v${this.drawn.length}`) };
    return { kind: 'add', field, member: this.member() };
  }

  private fieldOf({ type, field }: Subject): string {
    if (type !== 'map') return '';
    return this.dice.chance(0.75) ? field : this.dice.pick(Object.values(MAP_FIELDS));
  }

  private member(): string {
    return this.dice.chance(0.75) ? 'tea' : 'milk';
  }

  private otherNode({ node }: Stall): number {
    return (node + this.dice.whole(1, this.shape.nodes - 1)) % this.shape.nodes;
  }
}
