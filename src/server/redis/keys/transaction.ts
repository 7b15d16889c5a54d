import { OPERATION_BYTES } from '../../serving/operation-window.ts';
import { CommandError, crossSlot } from '../commands/command-error.ts';
import { type Done, type Failure, NULL_ARRAY, type Reply } from '../protocol/reply.ts';
import { ARGUMENT_BYTES } from '../protocol/request-parser.ts';
import type { KeyPlan, KeyStep } from './key-plan.ts';
import type { AtomicPart } from './key-queue.ts';
import { bytesOf, keyIdOf, type Target, type Task } from './task.ts';
import type { WatchedKey } from './watched-key.ts';

export interface Watch {
  readonly target: Target;
  readonly watched: WatchedKey;
}

/** A connection's watched keys, by {@link keyIdOf} their target: the client may select another database meanwhile. */
export type Watches = ReadonlyMap<string, Watch>;

/** The commands that a connection has queued between `MULTI` and `EXEC`. */
export class Transaction {
  private readonly plans: KeyPlan[] = [];
  /** A command was rejected, so `EXEC` must apply none. */
  isAborted = false;

  heldBytes = 0;

  get hasKeys(): boolean {
    return this.plans.some(({ steps }) => steps.length > 0);
  }

  add(plan: KeyPlan, bytes = 0): void {
    this.plans.push(plan);
    this.heldBytes += Math.max(1, plan.steps.length) * OPERATION_BYTES + bytes;
    for (const { key, args } of plan.steps) this.heldBytes += key.length + ARGUMENT_BYTES * args.length + bytesOf(args);
  }

  /**
   * Returns the parts to execute, after which `done` gets the reply of `EXEC`. On one key, all commands are one change,
   * with compare-and-set if the client watches that key. On several keys they are applied key by key, and only if all
   * are idempotent: so the client can retry the transaction after an error.
   *
   * Errors: `EXECABORT`, `CROSSSLOT`, those of `targetOf`; then nothing was changed.
   */
  parts(
    watches: Watches,
    targetOf: (key: string, access: 'read' | 'write') => Target,
    done: Done,
  ): readonly AtomicPart[] {
    if (this.isAborted) throw new CommandError('EXECABORT Transaction discarded because of previous errors.');
    const steps = this.plans.flatMap((plan) => plan.steps);
    if (steps.length === 0) return this.checks(watches, done);
    const keys = new Map<string, KeyStep[]>();
    for (const step of steps) {
      const own = keys.get(step.key);
      if (own === undefined) keys.set(step.key, [step]);
      else own.push(step);
    }
    const mayBeSplit = watches.size === 0 && steps.every(({ command }) => command.isIdempotent);
    if (keys.size > 1 && !mayBeSplit) throw crossSlot('this MULTI');
    const replies = new Map<KeyStep, Reply>();
    return Array.from(keys, ([key, own]) => {
      const target = targetOf(key, own.some(({ command }) => command.isWrite) ? 'write' : 'read');
      const watched = watches.get(keyIdOf(target))?.watched;
      if (watches.size > (watched === undefined ? 0 : 1)) throw crossSlot('WATCH and MULTI on different keys');
      const taskOf = (step: KeyStep): Task => ({
        ...step,
        target,
        onReply: (reply) => {
          if (replies.set(step, reply).size === steps.length) done(this.joined(replies));
        },
      });
      return { target, tasks: own.map(taskOf), watch: { watched, onChanged: () => done(NULL_ARRAY) } };
    });
  }

  /** Only reads the watched keys. If each is unchanged at its read, all were unchanged when the first read began. */
  private checks(watches: Watches, done: Done): readonly AtomicPart[] {
    let left = watches.size;
    let rejection: Reply | undefined;
    const checked = (problem: Failure | typeof NULL_ARRAY | undefined): void => {
      rejection ??= problem;
      if (--left <= 0) done(rejection ?? this.joined(new Map()));
    };
    if (left === 0) checked(undefined);
    return Array.from(watches.values(), ({ target, watched }) => ({
      target,
      tasks: [],
      watch: { watched, onChanged: () => checked(NULL_ARRAY), onRead: checked },
    }));
  }

  private joined(replies: ReadonlyMap<KeyStep, Reply>): Reply {
    return this.plans.map(({ steps, join }) => {
      const own = steps.map((step) => replies.get(step) ?? null);
      return join === undefined ? (own[0] ?? null) : join(own);
    });
  }
}
