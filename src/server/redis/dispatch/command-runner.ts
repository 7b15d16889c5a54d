import { StoreError } from '../../../platform/contracts/errors.ts';
import type { RequestDeadline } from '../../serving/request-deadline.ts';
import type { Service } from '../../serving/service.ts';
import type { Waiter } from '../blocking/waiter.ts';
import type { WaitingClients } from '../blocking/waiting-clients.ts';
import type { BlockingCall } from '../commands/blocking-call.ts';
import { CommandError, noMemory, notInMulti, unknownCommand } from '../commands/command-error.ts';
import { CommandGate } from '../connection/command-gate.ts';
import type { Session } from '../connection/session.ts';
import type { SessionCommand } from '../connection/session-commands.ts';
import type { RecentKeyCounts } from '../discovery/recent-key-counts.ts';
import type { Buckets } from '../keys/buckets.ts';
import { keyOf } from '../keys/key-names.ts';
import type { KeyPlan, KeyStep } from '../keys/key-plan.ts';
import type { KeyQueue } from '../keys/key-queue.ts';
import type { SpaceCommand } from '../keys/key-space.ts';
import { REPLY_BYTES_MAX, TOO_LONG } from '../keys/stored-reads.ts';
import { bytesOf, keyIdOf, type Target, type Task } from '../keys/task.ts';
import { Transaction, type Watch } from '../keys/transaction.ts';
import { WatchedKey } from '../keys/watched-key.ts';
import type { RedisMetrics } from '../metrics.ts';
import { type Procedure, runProcedure } from '../procedures/procedure.ts';
import { failureOf } from '../protocol/errors.ts';
import {
  type Done,
  Encoded,
  encodeReply,
  Failure,
  Members,
  OK,
  Publishing,
  type Reply,
  Status,
} from '../protocol/reply.ts';
import { channelUserOf } from '../pubsub/channel-rights.ts';
import { PubSubCommands } from '../pubsub/pubsub-commands.ts';
import type { Relay } from '../pubsub/relay.ts';
import type { PushTarget } from '../pubsub/subscriber.ts';
import type { ScriptExchange } from '../scripts/script-exchange.ts';
import type { Sentinel } from '../sentinel/sentinel.ts';
import type { KeyRow } from './key-rows.ts';

export interface RunnerDeps {
  readonly service: Service;
  readonly buckets: Buckets;
  readonly scripts: ScriptExchange;
  readonly sentinel: Sentinel;
  readonly waiting: WaitingClients;
  readonly relay: Relay;
  readonly metrics: RedisMetrics;
  readonly keyCounts: RecentKeyCounts;
  readonly clients: () => readonly string[];
}

/** The connection, as far as commands need it. */
export interface Origin extends PushTarget {
  /** The deadline of the command that is being interpreted. */
  deadline(): RequestDeadline;
  /** Counts memory for that command, until its reply is sent. Returns false if there is no room. */
  reserve(bytes: number): boolean;
  quit(): void;
  setBlocked(waiter: Waiter | undefined): void;
}

export interface DatabaseScope {
  readonly access: 'read' | 'write';
  /** All databases of the user, instead of the selected one. */
  readonly isForAll?: boolean;
}

/** Estimates the size of a reply, if it may be large. */
export function bytesIn(reply: Reply): number {
  if (Array.isArray(reply)) return reply.reduce((bytes: number, part) => bytes + bytesIn(part), 0);
  if (reply instanceof Members) return reply.all.reduce<number>((bytes, member) => bytes + 16 + bytesIn(member), 0);
  return typeof reply === 'string' ? reply.length : reply instanceof Encoded ? reply.text.length : 0;
}

/** Returns a callback for the reply to each step. `done` gets the joined reply after the last one. */
function joining(count: number, join: KeyPlan['join'] & object, done: Done): (index: number) => Done {
  const replies: Reply[] = [];
  let left = count;
  let bytes = 0;
  return (index) => (reply) => {
    bytes += bytesIn(reply);
    replies[index] = bytes > REPLY_BYTES_MAX ? null : reply;
    if (--left === 0) done(bytes > REPLY_BYTES_MAX ? TOO_LONG : join(replies));
  };
}

const WATCHED_MAX = 1024;
const QUEUED = new Status('QUEUED');

/** The handlers of the command table, with the state that a connection's commands share, such as its transaction. */
export class CommandRunner {
  /** While it is closed, further commands must be deferred. */
  readonly gate: CommandGate;
  transaction: Transaction | undefined;
  private watched = new Map<string, Watch>();
  hasQuit = false;
  readonly pubsub: PubSubCommands;

  constructor(
    readonly deps: RunnerDeps,
    readonly session: Session,
    private readonly queue: KeyQueue,
    private readonly origin: Origin,
  ) {
    const { service, relay } = deps;
    const failureOf = (error: unknown): Failure => this.failureOf(error);
    const gate = new CommandGate(queue);
    this.gate = gate;
    this.pubsub = new PubSubCommands({ service, relay, session, queue, gate, target: origin, failureOf });
  }

  /** Replies with the error. As in Redis, an open transaction then fails at its `EXEC`. */
  reject(failure: Failure, done: Done): void {
    if (this.transaction !== undefined) this.transaction.isAborted = true;
    done(failure);
  }

  /** Counts what the current command is about to take. Errors: {@link CommandError} if the node lacks that memory. */
  reserve(bytes: number): void {
    if (!this.origin.reserve(bytes)) throw noMemory('keys');
  }

  failureOf(error: unknown): Failure {
    if (error instanceof CommandError) return error.reply;
    if (error instanceof StoreError) return failureOf(error, false);
    this.deps.service.options.logger.error({ err: error }, 'a command of a Redis client failed unexpectedly');
    return new Failure('ERR the node could not execute this command; its log says why');
  }

  runOnKeys(row: KeyRow, name: string, args: readonly string[], done: Done): void {
    const procedure = row.procedure?.(args, name);
    if (this.transaction === undefined) {
      if (procedure !== undefined) return this.runProcedure(procedure, done);
      if (row.blocking !== undefined) return this.block(row.blocking(args, name), done);
    }
    // A plan can replace a procedure that only reads, but not `SORT` with `STORE`.
    if (row.plan === undefined || procedure?.writes.length) throw notInMulti(name);
    const plan = row.plan(args, name);
    if (plan === undefined) throw unknownCommand(name);
    this.runPlan(plan, done);
  }

  runOnSession(command: SessionCommand, args: readonly string[], done: Done): void {
    const compute = (): Reply => command({ ...this.deps, session: this.session }, args);
    if (this.transaction !== undefined) return done(this.enqueue(compute, args));
    // Encoded here, because `HELLO` gets its reply in the protocol version that it selects.
    done(new Encoded(encodeReply(compute(), this.session.version)));
  }

  /** Delays a reply until the other nodes have loaded or flushed scripts: the client may turn to one of them next. */
  onceShared(done: Done): Done {
    if (this.transaction !== undefined) return done;
    return (reply) => {
      const { shared } = this.deps.scripts;
      this.queue.addExclusive(() => shared.then(() => reply), done);
    };
  }

  publish(name: string, args: readonly string[], done: Done): void {
    const publication = this.pubsub.checked(name, args);
    if (this.transaction === undefined) this.pubsub.publisher.publish(channelUserOf(this.session), publication, done);
    else done(this.enqueue(() => new Publishing([publication]), args));
  }

  /** Adds a command without keys to the transaction. */
  private enqueue(compute: () => Reply, args: readonly string[]): Reply {
    const join = (): Reply => {
      try {
        return compute();
      } catch (error) {
        return this.failureOf(error);
      }
    };
    this.transaction?.add({ steps: [], join }, bytesOf(args));
    return QUEUED;
  }

  runPlan(plan: KeyPlan, done: Done): void {
    const { steps, join } = plan;
    const targets = steps.map((step) => this.targetOf(step.key, step.command.isWrite ? 'write' : 'read'));
    if (this.transaction !== undefined) {
      this.transaction.add(plan);
      return done(QUEUED);
    }
    if (steps.length === 0) return this.runWithoutKey(() => join?.([]) ?? null, done);
    const onReplyAt = join === undefined ? () => done : joining(steps.length, join, done);
    // A spread would add 2 % to the time of a GET.
    const taskOf = ({ name, command, args }: KeyStep, index: number): Task => {
      return { name, command, args, target: targets[index] as Target, onReply: onReplyAt(index) };
    };
    this.queue.add(steps.map(taskOf));
  }

  /** Runs a script without keys within the tick budget, so that a pipeline of them cannot starve other clients. */
  private runWithoutKey(compute: () => Reply, done: Done): void {
    const work = () =>
      this.deps.service.tickBudget
        .nextStep()
        .then(compute)
        .catch((error) => this.failureOf(error));
    this.queue.addExclusive(work, done);
  }

  /** Authorizes access to a key. Errors: {@link CommandError} for an invalid key; `unauthorized`, `forbidden`. */
  private targetOf(name: string, kind: 'read' | 'write'): Target {
    const { session } = this;
    const deadline = this.origin.deadline();
    const { bucket, version, isReadOnly } = session;
    const key = keyOf(name);
    this.deps.service.guard?.check(session, () => ({ kind, bucket, prefix: key }));
    return { bucket, key, version, isReadOnly, deadline, token: session.token, auth: session.auth };
  }

  runOnDatabase(run: SpaceCommand, { access, isForAll }: DatabaseScope, args: readonly string[], done: Done): void {
    const { service, buckets, metrics, waiting } = this.deps;
    const { bucket, allBuckets, token, auth } = this.session;
    // The client's identity is fixed now: later commands may log in again.
    const bearer = { token, auth };
    const check = (one: string): void =>
      service.guard?.check(bearer, () => ({ kind: access, bucket: one, prefix: '' }));
    check(bucket);
    const work = async (): Promise<Reply> => {
      try {
        // Chosen only now, because earlier commands of the pipeline may have created buckets.
        const used = allBuckets
          .map((one, database) => [database, one] as const)
          .filter(([, one]) => one === bucket || (isForAll && buckets.isLinearizable(one)));
        for (const [, one] of used) check(one);
        return await run({ service, buckets, metrics, waiting, bucket, used: new Map(used) }, args);
      } catch (error) {
        return error instanceof StoreError ? failureOf(error, access === 'write') : this.failureOf(error);
      }
    };
    if (access === 'write') this.queue.addExclusiveWrite(this.origin.deadline(), work, done);
    else this.queue.addExclusive(work, done);
  }

  private runProcedure(procedure: Procedure, done: Done): void {
    const { reads, writes } = procedure;
    const targets = new Map(reads.map((key) => [key, this.targetOf(key, 'read')]));
    for (const key of writes) targets.set(key, this.targetOf(key, 'write'));
    const work = () => runProcedure(procedure, targets, this.queue.deps).catch((error) => this.failureOf(error));
    if (writes.length > 0) this.queue.addExclusiveWrite(this.origin.deadline(), work, done);
    else this.queue.addExclusive(work, done);
  }

  private block({ name, keys, argsFor, timeoutMs }: BlockingCall, done: Done): void {
    const targeted = [...new Set(keys)].map((key) => ({
      name,
      args: argsFor(key),
      target: this.targetOf(key, 'write'),
    }));
    const check = (): void => {
      for (const { target } of targeted) this.deps.service.recheckPermission(target);
    };
    const work = async (): Promise<Reply> => {
      try {
        check();
        const waiter = this.deps.waiting.begin(targeted, timeoutMs, check);
        this.origin.setBlocked(waiter);
        const reply = await waiter.reply;
        this.origin.setBlocked(undefined);
        return reply;
      } catch (error) {
        return this.failureOf(error);
      }
    };
    this.queue.addExclusiveWrite(this.origin.deadline(), work, done);
  }

  private discardTransaction(): void {
    this.transaction = undefined;
    this.watched = new Map();
  }

  quit(done: Done): void {
    done(OK);
    this.hasQuit = true;
    this.origin.quit();
  }

  reset(): Reply {
    this.discardTransaction();
    this.pubsub.subscriber.clear();
    this.session.reset();
    return new Status('RESET');
  }

  multi(): Reply {
    // Returned instead of thrown, so that the open transaction continues, as in Redis.
    if (this.transaction !== undefined) return new Failure('ERR MULTI calls can not be nested');
    this.transaction = new Transaction();
    return OK;
  }

  discard(): Reply {
    if (this.transaction === undefined) throw new CommandError('ERR DISCARD without MULTI');
    this.discardTransaction();
    return OK;
  }

  unwatch(): Reply {
    // Within a transaction it runs only at `EXEC`, which has checked and forgotten the watched keys by then.
    if (this.transaction !== undefined) return this.enqueue(() => OK, []);
    this.watched = new Map();
    return OK;
  }

  watch(keys: readonly string[], done: Done): void {
    if (this.transaction !== undefined) return done(new Failure('ERR WATCH inside MULTI is not allowed'));
    const targets = keys.map((key) => this.targetOf(key, 'read'));
    if (new Set([...this.watched.keys(), ...targets.map(keyIdOf)]).size > WATCHED_MAX)
      throw new CommandError(`ERR a connection can watch at most ${WATCHED_MAX} keys`);
    let left = keys.length;
    let failure: Failure | undefined;
    for (const target of targets) {
      const watched = new WatchedKey();
      // A second `WATCH` of a key must not hide a change since the first.
      if (!this.watched.has(keyIdOf(target))) this.watched.set(keyIdOf(target), { target, watched });
      this.queue.watch(target, watched, (failed) => {
        failure ??= failed;
        if (--left === 0) done(failure ?? OK);
      });
    }
  }

  exec(args: readonly string[], done: Done): void {
    const { transaction, watched } = this;
    if (transaction !== undefined || args.length > 0) this.discardTransaction();
    if (args.length > 0)
      throw new CommandError(
        "EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command",
      );
    if (transaction === undefined) throw new CommandError('ERR EXEC without MULTI');
    this.deps.service.recheckPermission(this.session);
    this.reserve(transaction.heldBytes);
    const publish = this.pubsub.publishing(done, { isInOrder: transaction.hasKeys || watched.size > 0 });
    const parts = transaction.parts(watched, (key, access) => this.targetOf(key, access), publish);
    if (parts.length > 0) this.queue.addAtomic(parts);
  }

  /** Replies with the number of other owners that have the last write. It is on their disks already. */
  wait(args: readonly string[], done: Done): void {
    const owners = (): number => this.session.owners - 1;
    if (this.transaction === undefined) this.queue.addExclusive(async () => owners(), done);
    else done(this.enqueue(owners, args));
  }
}
