/** What docs/redis.md promises, as the atomic steps that each command may take. A command on one key takes one. */

import { invariant } from '../../../../src/core/invariant.ts';
import type { Entry } from '../../../../src/features/collections/types/value.ts';
import {
  type End,
  endOf,
  fingerprintOf,
  type Item,
  itemsFrom,
  putBack,
  replyWith,
  TAKE,
  takenIn,
} from '../../../../src/server/redis/blocking/take.ts';
import type { BlockingCall } from '../../../../src/server/redis/commands/blocking-call.ts';
import type { Step } from '../../../../src/server/redis/commands/command.ts';
import { CommandError, WRONG_TYPE } from '../../../../src/server/redis/commands/command-error.ts';
import { COMMANDS_ON_KEYS } from '../../../../src/server/redis/commands/single-key.ts';
import { KEY_ROWS, planOf } from '../../../../src/server/redis/dispatch/key-rows.ts';
import type { KeyPlan, KeyStep } from '../../../../src/server/redis/keys/key-plan.ts';
import { encodeReply, Failure, OK, type Reply } from '../../../../src/server/redis/protocol/reply.ts';
import { EVAL } from '../../../../src/server/redis/scripts/lua-command.ts';
import { areReads, SCRIPT } from './command-templates.ts';
import { type Phase, searchInterleavings, type Verdict } from './interleavings.ts';
import { Access, Keys, type Period, type Version } from './model-keys.ts';
import type { Words } from './redis-plan.ts';
import { canonical, type Outcome, parseReplies, type Seen } from './replies.ts';
import { type Store, storeOf } from './stored-results.ts';

/** One command, or those of a transaction on one key. Times without a unit count the clients' calls and returns. */
export interface Call extends Period {
  readonly commands: readonly Words[];
  /** The commands before it in its pipeline. */
  readonly follows: readonly Call[];
  /** The `WATCH` of its transaction. */
  readonly watch?: Call;
  /** Its client disconnects without waiting for the reply. */
  readonly isAbandoned?: boolean;
  readonly calledAt: number;
  returnedAt: number;
  latestMs: number;
  outcome: Outcome;
  replies: readonly Seen[];
}

/** `names`: all keys of the bucket. */
export function judge(calls: readonly Call[], names: readonly string[]): Verdict {
  const processes = calls.map((call) => ({
    // The later a `WATCH` reads, the more its `EXEC` may do. So no earlier moment needs to be tried.
    calledAt: call.commands[0]?.[0] === 'WATCH' ? call.returnedAt : call.calledAt,
    returnedAt: call.outcome === 'unknown' ? Infinity : call.returnedAt,
    follows: calls.flatMap((one, index) => (call.follows.includes(one) && one.outcome !== 'unknown' ? index : [])),
    isRead: areReads(call.commands),
    start: new Behaviour(call, calls).start(names),
  }));
  return searchInterleavings(Keys.missing(names), processes);
}

export function keyPlanOf([name = '', ...args]: Words): KeyPlan {
  const [, , key = '', ...rest] = args;
  if (name.startsWith('EVAL')) return { steps: [{ key, name, command: EVAL, args: [SCRIPT, key, ...rest] }] };
  const plan = planOf(name, args);
  invariant(plan !== undefined, 'the model knows every command that is drawn');
  return plan;
}

function stepOf(name: string, ...args: Words): Step {
  const command = COMMANDS_ON_KEYS.get(name);
  invariant(command !== undefined, 'it is a command on one key');
  return { name, command, args };
}

type Steps = Iterable<readonly [Keys, Phase<Keys>]>;

const DONE: Phase<Keys> = { id: 'done', isDone: true, steps: () => [] };
const phase = (id: string, steps: (keys: Keys) => Steps): Phase<Keys> => ({ id, isDone: false, steps });

interface Move {
  /** What it has read of the source. */
  readonly source?: Version | undefined;
  /** The destination has a copy of that. */
  readonly isCopied?: boolean;
  /** What its copy has replaced, if it has changed the destination. */
  readonly replaced?: Version | undefined;
  /** Another client has written the destination since, so the copy cannot be undone. */
  readonly isOverwritten?: boolean;
}

class Behaviour {
  private readonly access: Access;
  private readonly words: Words;

  constructor(
    private readonly call: Call,
    calls: readonly Call[],
  ) {
    this.access = new Access(calls.indexOf(call), call, calls);
    this.words = call.commands[0] ?? [];
  }

  start(names: readonly string[]): Phase<Keys> {
    const { commands, outcome, replies } = this.call;
    const [name = '', ...args] = this.words;
    const [key = ''] = args;
    if (['RENAME', 'RENAMENX', 'SMOVE'].includes(name)) return this.moving({});
    if (outcome === 'rejected') return DONE;
    if (name === 'WATCH') return phase('', (keys) => this.watch(keys, key));
    if (name === 'SPOP') return phase('', (keys) => this.popAny(keys, key));
    if (name.startsWith('FLUSH')) return this.keyByKey(keyPlanOf(['DEL', ...names]).steps, () => OK);
    const blocking = KEY_ROWS[name]?.blocking?.(args, name);
    if (blocking !== undefined) return replies[0] === null ? DONE : phase('', (keys) => this.pop(keys, blocking));
    const store = storeOf(this.words);
    if (store !== undefined) return phase('', (keys) => this.readSource(keys, store));
    const { join } = keyPlanOf(this.words);
    const steps = commands.flatMap((words) => keyPlanOf(words).steps);
    return join === undefined ? phase('', (keys) => this.atomically(keys, steps)) : this.keyByKey(steps, join);
  }

  /** Ends the call, if its client may have got these replies. */
  private reply(keys: Keys, ...given: readonly Reply[]): Steps {
    const { commands, outcome, replies } = this.call;
    const isSame = ([name]: Words, at: number): boolean =>
      canonical(name, replies[at]) === canonical(name, parseReplies(encodeReply(given[at] ?? null, 2))[0]);
    return outcome === 'unknown' || outcome === 'applied' || commands.every(isSame) ? [[keys, DONE]] : [];
  }

  private *update(before: Keys, key: string, steps: readonly Step[]) {
    for (const [found, read] of this.access.read(before, key)) {
      const [replies, entry, isChanged] = this.access.apply(steps, found);
      yield { found, read, replies, keys: isChanged ? read.with(key, entry) : read };
    }
  }

  private *watch(before: Keys, key: string): Steps {
    for (const [, keys] of this.access.read(before, key)) yield [keys.watched(key, this.call.calledAt), DONE];
  }

  private *atomically(before: Keys, steps: readonly KeyStep[]): Steps {
    const { watch } = this.call;
    const key = steps[0]?.key ?? '';
    for (const { read, keys, replies } of this.update(before, key, steps))
      if (watch === undefined || read.isUnchanged(key, watch.calledAt)) yield* this.reply(keys, ...replies);
  }

  /** `MSET`, `DEL` and `FLUSHDB` write their keys in any order. */
  private keyByKey(left: readonly KeyStep[], join: KeyPlan['join'] & object, got: readonly Reply[] = []): Phase<Keys> {
    return phase(`${left.map(({ key }) => key)} ${got}`, (before) =>
      left.flatMap((step, at) =>
        [...this.update(before, step.key, [step])].flatMap(({ keys, replies }) =>
          left.length === 1
            ? [...this.reply(keys, join([...got, ...replies]))]
            : [[keys, this.keyByKey(left.toSpliced(at, 1), join, [...got, ...replies])] as const],
        ),
      ),
    );
  }

  private *popAny(before: Keys, key: string): Steps {
    for (const { found, read, replies } of this.update(before, key, [stepOf('SPOP')])) {
      if (found?.value.type !== 'set') yield* this.reply(read, ...replies);
      else
        for (const member of found.value.members.names())
          yield* this.reply(read.with(key, this.access.apply([stepOf('SREM', member)], found)[1]), member);
    }
  }

  /** A blocking command pops from one of its keys. If its client has gone, the node may put the item back. */
  private *pop(before: Keys, { name, keys: names, argsFor }: BlockingCall): Steps {
    for (const key of names) {
      const step = { ...stepOf(name, ...argsFor(key)), key };
      const end = endOf(step);
      for (const { found, read, keys, replies } of this.update(before, key, [step])) {
        yield* this.reply(keys, ...replies);
        if (end === undefined || keys === read) continue;
        const seen = itemsFrom(found, end, Infinity);
        const overtaken = phase(`${key} ${read.get(key).id}`, (later) => this.popSeen(later, step, end, seen));
        yield [read, { ...overtaken, isRetry: true }];
        if (!this.call.isAbandoned) continue;
        const back = putBack(end, seen.slice(0, 1));
        const steps = [{ ...stepOf(back.name, ...back.args), key }];
        yield [keys, phase(`${key} ${back.args}`, (later) => this.atomically(later, steps))];
      }
    }
  }

  /** A blocking command that other clients keep overtaking skips the items that they have added since its read. */
  private *popSeen(before: Keys, pop: KeyStep, end: End, seen: readonly Item[]): Steps {
    const take = { name: 'TAKE', command: TAKE, args: [end, '1', 'any', ...seen.map(fingerprintOf)] };
    for (const { keys, replies } of this.update(before, pop.key, [take])) {
      const [start, count] = takenIn(Number(replies[0]));
      if (count > 0) yield* this.reply(keys, replyWith(pop, seen.slice(start, start + 1)));
    }
  }

  /** `COPY` and the `STORE` commands read their source, and later update their destination in one step. */
  private *readSource(before: Keys, store: Store): Steps {
    for (const [found, keys] of this.access.read(before, store.from)) {
      const source = found && keys.get(store.from);
      yield [keys, phase(`read ${source?.id}`, (later) => this.store(later, store, source?.entry))];
    }
  }

  private *store(before: Keys, { to, result }: Store, source: Entry | undefined): Steps {
    for (const [found, keys] of this.access.read(before, to)) {
      try {
        const [reply, entry] = result(source, found);
        yield* this.reply(reply === 0 && entry === found ? keys : keys.with(to, entry), reply);
      } catch (error) {
        if (!(error instanceof CommandError)) throw error;
        yield* this.reply(keys, error.reply);
      }
    }
  }

  /**
   * A move reads its source, copies to its destination, and then removes the source if that is unchanged. Otherwise it
   * begins again. It may report no change only once it has undone its copy.
   *
   * A source that was written again with the same content has changed. Else two crossing moves could each copy the
   * value over the other's source, and then remove both.
   */
  private moving(move: Move): Phase<Keys> {
    const { source, isCopied = false, replaced, isOverwritten = false } = move;
    const id = `${source?.id} ${isCopied} ${replaced?.id} ${isOverwritten}`;
    const isRejected = this.call.outcome === 'rejected';
    // Only a move that others have overtaken is rejected after it has written.
    if (isRejected && !String(this.call.replies).includes('while it was copied')) return DONE;
    return phase(id, (keys) => [...this.atSource(keys, move), ...this.atDestination(keys, move)]);
  }

  private *atSource(before: Keys, move: Move): Steps {
    const [name, from = '', , member] = this.words;
    const removal = member === undefined ? stepOf('DEL') : stepOf('SREM', member);
    const { calledAt } = this.call;
    for (const { read, keys, replies } of this.update(before, from, [removal])) {
      if (keys === read) yield* this.giveUp(read, move, member ? (replies[0] ?? 0) : new Failure('ERR no such key'));
      else {
        if (move.isCopied && read.isUnchanged(from, calledAt)) yield* this.reply(keys, name === 'RENAME' ? OK : 1);
        const copying = this.moving({ ...move, source: read.get(from), isCopied: false });
        const watched = this.mayRemove ? read.watched(from, calledAt) : read;
        yield [watched, { ...copying, isRetry: move.source !== undefined }];
      }
    }
    if (this.call.outcome === 'rejected') yield* this.giveUp(before, move, undefined);
  }

  private *atDestination(before: Keys, move: Move): Steps {
    const [name, , to = '', member] = this.words;
    for (const [found, keys] of this.access.read(before, to)) {
      const current = keys.get(to);
      const isOwn = keys.isUnchanged(to, this.call.calledAt);
      if (name === 'RENAMENX' && found !== undefined && !isOwn) yield* this.giveUp(keys, move, 0);
      else if (member && found && found.value.type !== 'set') yield* this.giveUp(keys, move, new Failure(WRONG_TYPE));
      else if (move.source !== undefined && !move.isCopied) {
        const entry = member ? this.access.apply([stepOf('SADD', member)], found)[1] : move.source.entry;
        const replaced = move.replaced ?? (member && entry === found ? undefined : current);
        const isOverwritten = move.isOverwritten || (move.replaced !== undefined && !isOwn);
        const undo = this.mayUndo && { replaced, isOverwritten };
        const copied = keys.with(to, entry);
        const watched = undo || name === 'RENAMENX' ? copied.watched(to, this.call.calledAt) : copied;
        yield [watched, this.moving({ source: move.source, isCopied: true, ...undo })];
      }
    }
  }

  /** A move that has reported success has undone nothing. To track what it has replaced would only multiply states. */
  private get mayUndo(): boolean {
    const { outcome, replies } = this.call;
    return outcome !== 'replied' || (replies[0] !== '+OK' && replies[0] !== 1);
  }

  /** A move that has reported no change has not removed its source, so it need not watch that. */
  private get mayRemove(): boolean {
    return this.call.outcome !== 'replied' || !this.mayUndo;
  }

  /** `reply`: undefined for a rejection. */
  private giveUp(before: Keys, { replaced, isOverwritten }: Move, reply: Reply | undefined): Steps {
    const [, , to = ''] = this.words;
    const end = (keys: Keys): Steps => (reply === undefined ? [[keys, DONE]] : this.reply(keys, reply));
    if (replaced === undefined) return end(before);
    const undo = (keys: Keys): Steps =>
      keys.isUnchanged(to, this.call.calledAt) ? end(keys.with(to, replaced.entry)) : [];
    return isOverwritten ? [] : [[before, phase(`undo ${replaced.id} ${JSON.stringify(reply)}`, undo)]];
  }
}
