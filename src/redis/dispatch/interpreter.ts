import { StoreError } from '../../contracts/errors.ts';
import { sleep } from '../../contracts/ports.ts';
import type { Service } from '../../serving/service.ts';
import type { Waiter } from '../blocking/waiter.ts';
import type { WaitingClients } from '../blocking/waiting-clients.ts';
import { type BlockingCall, blockingCallOf } from '../commands/blocking-call.ts';
import { CommandError, type KeyCommand, wrongArity } from '../commands/command.ts';
import { COMMANDS_ON_KEYS } from '../commands/single-key.ts';
import { CommandGate } from '../connection/command-gate.ts';
import type { Session } from '../connection/session.ts';
import { isLoggedIn, SESSION_COMMANDS } from '../connection/session-commands.ts';
import { wantsKeyspace } from '../discovery/server-info.ts';
import type { Buckets } from '../keys/buckets.ts';
import { bytesOf, keyIdOf, type Target, type Task } from '../keys/key-group.ts';
import { keyOf } from '../keys/key-names.ts';
import { type KeyPlan, type KeyStep, planOf } from '../keys/key-plan.ts';
import type { KeyQueue } from '../keys/key-queue.ts';
import { KEYSPACE_COMMANDS } from '../keys/key-space.ts';
import { REPLY_BYTES_MAX, TOO_LONG } from '../keys/stored-reads.ts';
import { Transaction, type Watch } from '../keys/transaction.ts';
import { WatchedKey } from '../keys/watched-key.ts';
import type { RedisMetrics } from '../metrics.ts';
import { COMBINATIONS, SET_QUERIES } from '../procedures/combinations.ts';
import { MOVES } from '../procedures/moves.ts';
import { type Procedure, runProcedure } from '../procedures/procedure.ts';
import { failureOf } from '../protocol/errors.ts';
import { Encoded, encodeReply, Failure, Members, OK, type Reply, Status } from '../protocol/reply.ts';
import { PUBSUB_COMMANDS, PubSubCommands } from '../pubsub/pubsub-commands.ts';
import type { Relay } from '../pubsub/relay.ts';
import type { PushTarget, Subscriber } from '../pubsub/subscriber.ts';
import { hashesIn, SCRIPT_NAMES, scriptPlan } from '../scripts/script-plan.ts';
import type { Scripts } from '../scripts/scripts.ts';
import type { Sentinel } from '../sentinel/sentinel.ts';

const PROCEDURES = { ...MOVES, ...COMBINATIONS };

export interface InterpreterDeps {
  readonly service: Service;
  readonly buckets: Buckets;
  readonly scripts: Scripts;
  readonly sentinel: Sentinel;
  readonly waiting: WaitingClients;
  readonly relay: Relay;
  readonly metrics: RedisMetrics;
  readonly clients: () => readonly string[];
}

export interface Origin extends PushTarget {
  /** How long the commands may have waited already because the process was paused. */
  waitedMs(): number;
  quit(): void;
  setBlocked(waiter: Waiter | undefined): void;
}

type Done = (reply: Reply) => void;

/** Estimates the size of the reply to one of several steps, if it may be large. */
function bytesIn(reply: Reply): number {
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

/** Rejected within `MULTI`: they would change the bucket of later commands, which is fixed when these are queued. */
const NOT_IN_MULTI: readonly string[] = ['AUTH', 'HELLO', 'SELECT'];

const BEFORE_LOGIN: readonly string[] = ['AUTH', 'HELLO', 'QUIT', 'RESET'];

type ControlCommand = 'MULTI' | 'EXEC' | 'DISCARD' | 'WATCH' | 'UNWATCH' | 'QUIT' | 'WAIT';

const WITHOUT_ARGUMENTS: readonly string[] = ['MULTI', 'EXEC', 'DISCARD', 'UNWATCH'];

const WATCHED_MAX = 1024;

export class Interpreter {
  /** While it is closed, further commands must be deferred. */
  readonly gate: CommandGate;
  private transaction: Transaction | undefined;
  private watched = new Map<string, Watch>();
  private hasQuit = false;
  private readonly pubsub: PubSubCommands;

  constructor(
    private readonly deps: InterpreterDeps,
    private readonly session: Session,
    private readonly queue: KeyQueue,
    private readonly origin: Origin,
  ) {
    const { service, relay } = deps;
    const failureOf = (error: unknown): Failure => this.failureOf(error);
    const gate = new CommandGate(queue);
    this.gate = gate;
    this.pubsub = new PubSubCommands({ service, relay, session, queue, gate, target: origin, failureOf });
  }

  get subscriber(): Subscriber {
    return this.pubsub.subscriber;
  }

  /** Size of the subscriptions, and of the commands that are queued until `EXEC`. */
  get heldBytes(): number {
    return this.subscriber.heldBytes + (this.transaction?.heldBytes ?? 0);
  }

  /** The client has gone. Deferred commands do not run. */
  close(): void {
    this.hasQuit = true;
    this.subscriber.clear();
  }

  reject(problem: string, done: Done): void {
    if (this.transaction !== undefined) this.transaction.isAborted = true;
    done(new Failure(problem));
  }

  /** Runs a command. `done` is called exactly once, now or later. */
  take(request: readonly string[], done: Done): void {
    const [first = '', ...args] = request;
    const name = first.toUpperCase();
    const { service, scripts } = this.deps;
    const hashes = hashesIn(name, args);
    const missing = hashes && !this.hasQuit && isLoggedIn(service, this.session) ? scripts.missing(hashes) : undefined;
    if (missing === undefined || missing.length === 0) return this.tryToRun(name, args, done);
    this.gate.closeFor(
      () => scripts.pull(missing),
      (rejection) => (rejection === undefined ? this.tryToRun(name, args, done) : this.reject(rejection.text, done)),
    );
  }

  private tryToRun(name: string, args: readonly string[], done: Done): void {
    if (this.hasQuit) return done(new Encoded(''));
    try {
      this.run(name, args, done);
    } catch (error) {
      if (this.transaction !== undefined) this.transaction.isAborted = true;
      done(this.failureOf(error));
    }
  }

  private failureOf(error: unknown): Failure {
    if (error instanceof CommandError) return error.reply;
    if (error instanceof StoreError) return failureOf(error, false);
    this.deps.service.options.logger.error({ err: error }, 'a command of a Redis client failed unexpectedly');
    return new Failure('ERR the node could not execute this command; its log says why');
  }

  private run(name: string, args: readonly string[], done: Done): void {
    const { service, metrics } = this.deps;
    if (!isLoggedIn(service, this.session) && !BEFORE_LOGIN.includes(name))
      throw new CommandError('NOAUTH Authentication required.');
    this.pubsub.admit(name);
    if (PUBSUB_COMMANDS.has(name)) return this.runPubSub(name, args, done);
    if (name in this.controls) {
      metrics.count(name);
      if (args.length > 0 && WITHOUT_ARGUMENTS.includes(name)) {
        if (name !== 'EXEC') throw wrongArity(name);
        this.discardTransaction();
        throw new CommandError(
          "EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command",
        );
      }
      return this.controls[name as ControlCommand](args, done);
    }
    const isAboutKeys = name !== 'INFO' || (this.transaction === undefined && wantsKeyspace(args));
    const space = isAboutKeys ? KEYSPACE_COMMANDS[name] : undefined;
    const command = space === undefined ? SESSION_COMMANDS[name] : undefined;
    const known = command ?? space;
    if (this.transaction !== undefined && (space !== undefined || NOT_IN_MULTI.includes(name)))
      throw new CommandError(`ERR ${name} is not supported within MULTI`);
    const procedureOf = PROCEDURES[name] ?? (this.transaction === undefined ? SET_QUERIES[name] : undefined);
    const procedure = known === undefined ? procedureOf?.(args, name) : undefined;
    if (procedure !== undefined) {
      metrics.count(name);
      return this.runProcedure(procedure, name, done);
    }
    const blocking = known === undefined && this.transaction === undefined ? blockingCallOf(name, args) : undefined;
    if (blocking !== undefined) {
      metrics.count(name);
      return this.block(blocking, done);
    }
    const plan = known === undefined ? this.planOf(name, args) : undefined;
    if (known === undefined && plan === undefined) {
      metrics.count('other');
      throw new CommandError(`ERR unknown command '${name.slice(0, 64)}'`);
    }
    metrics.count(name);
    if (known !== undefined && (args.length < known.minArgs || args.length > known.maxArgs)) throw wrongArity(name);
    if (plan !== undefined)
      return this.runPlan(plan, SCRIPT_NAMES.includes(name) ? this.pubsub.publishing(done) : done);
    if (space !== undefined) return this.runInSpace(space, args, done);
    if (name === 'PING' && this.pubsub.isInSubscribedMode) return done(['pong', args[0] ?? '']);
    if (name === 'RESET') {
      this.discardTransaction();
      this.subscriber.clear();
    }
    const compute = (): Reply => command?.run({ ...this.deps, session: this.session }, args) ?? null;
    if (this.transaction !== undefined) return this.enqueue(compute, args, done);
    if (name === 'SCRIPT') return this.replyWhenShared(compute(), done);
    // `HELLO` gets its reply in the protocol version that it selects.
    done(new Encoded(encodeReply(compute(), this.session.version)));
  }

  private replyWhenShared(reply: Reply, done: Done): void {
    const { shared } = this.deps.scripts;
    this.queue.addExclusive(() => shared.then(() => reply), done);
  }

  private runPubSub(name: string, args: readonly string[], done: Done): void {
    this.deps.metrics.count(name);
    if (this.transaction === undefined) return this.pubsub.run(name, args, done);
    const reply = this.pubsub.inTransaction(name, args);
    this.enqueue(() => reply, args, done);
  }

  private planOf(name: string, args: readonly string[]): KeyPlan | undefined {
    return SCRIPT_NAMES.includes(name) ? scriptPlan(name, args, this.deps.scripts) : planOf(name, args);
  }

  private enqueue(compute: () => Reply, args: readonly string[], done: Done): void {
    const join = (): Reply => {
      try {
        return compute();
      } catch (error) {
        return this.failureOf(error);
      }
    };
    this.transaction?.add({ steps: [], join }, bytesOf(args));
    done(new Status('QUEUED'));
  }

  private runPlan(plan: KeyPlan, done: Done): void {
    const { steps, join } = plan;
    const targets = steps.map((step) => this.targetOf(step.key, step.command));
    if (this.transaction !== undefined) {
      this.transaction.add(plan);
      return done(new Status('QUEUED'));
    }
    if (steps.length === 0) return this.runWithoutKey(() => join?.([]) ?? null, done);
    const onReplyAt = join === undefined ? () => done : joining(steps.length, join, done);
    // A spread would add 2 % to the time of a GET.
    const taskOf = ({ name, command, args }: KeyStep, index: number): Task => {
      return { name, command, args, target: targets[index] as Target, onReply: onReplyAt(index) };
    };
    this.queue.add(steps.map(taskOf));
  }

  /** Runs a script without keys in its own event-loop tick, so that a pipeline of them cannot starve other clients. */
  private runWithoutKey(compute: () => Reply, done: Done): void {
    const { clock } = this.deps.service.options;
    const work = () =>
      sleep(clock, 0)
        .then(compute)
        .catch((error) => this.failureOf(error));
    this.queue.addExclusive(work, done);
  }

  /** Authorizes access to a key. Errors: {@link CommandError} for an invalid key; `unauthorized`, `forbidden`. */
  private targetOf(name: string, { isWrite }: Pick<KeyCommand, 'isWrite'>): Target {
    const { session } = this;
    const waitedMs = this.origin.waitedMs();
    const { bucket, version, isReadOnly } = session;
    const key = keyOf(name);
    this.deps.service.guard?.check(session, () => ({ kind: isWrite ? 'write' : 'read', bucket, prefix: key }));
    return { bucket, key, version, isReadOnly, waitedMs };
  }

  private runInSpace(
    { run, isWrite, isForAll = false }: (typeof KEYSPACE_COMMANDS)[string] & object,
    args: readonly string[],
    done: Done,
  ): void {
    const { service, buckets, clients, waiting } = this.deps;
    const { bucket, allBuckets, token, auth } = this.session;
    // The client's identity is fixed now: later commands may log in again.
    const bearer = { token, auth };
    const check = (one: string): void =>
      service.guard?.check(bearer, () => ({ kind: isWrite ? 'write' : 'read', bucket: one, prefix: '' }));
    check(bucket);
    const work = async (): Promise<Reply> => {
      try {
        // Earlier commands may have created some of them.
        const used = allBuckets
          .map((one, database) => [database, one] as const)
          .filter(([, one]) => one === bucket || (isForAll && buckets.isLinearizable(one)));
        for (const [, one] of used) check(one);
        return await run({ service, buckets, clients, waiting, bucket, used: new Map(used) }, args);
      } catch (error) {
        return error instanceof StoreError ? failureOf(error, isWrite) : this.failureOf(error);
      }
    };
    this.queue.addExclusive(work, done);
  }

  private runProcedure(procedure: Procedure, name: string, done: Done): void {
    if (this.transaction !== undefined) throw new CommandError(`ERR ${name} is not supported within MULTI`);
    const { reads, writes } = procedure;
    const targets = new Map(reads.map((key) => [key, this.targetOf(key, { isWrite: false })]));
    for (const key of writes) targets.set(key, this.targetOf(key, { isWrite: true }));
    const work = () => runProcedure(procedure, targets, this.queue.deps).catch((error) => this.failureOf(error));
    this.queue.addExclusive(work, done);
  }

  private block({ name, keys, argsFor, timeoutMs }: BlockingCall, done: Done): void {
    const command = COMMANDS_ON_KEYS.get(name) as KeyCommand;
    const steps = [...new Set(keys)].map((key) => ({ name, command, key, args: argsFor(key) }));
    const targeted = steps.map((step) => ({ ...step, target: this.targetOf(step.key, command) }));
    // The client's identity is fixed now: later commands may log in again.
    const bearer = { token: this.session.token, auth: this.session.auth };
    const check = (): void => {
      for (const { target } of targeted)
        this.deps.service.guard?.check(bearer, () => ({ kind: 'write', bucket: target.bucket, prefix: target.key }));
    };
    const work = async (): Promise<Reply> => {
      try {
        const waiter = this.deps.waiting.begin(targeted, timeoutMs, check);
        this.origin.setBlocked(waiter);
        const reply = await waiter.reply;
        this.origin.setBlocked(undefined);
        return reply;
      } catch (error) {
        return this.failureOf(error);
      }
    };
    this.queue.addExclusive(work, done);
  }

  private discardTransaction(): void {
    this.transaction = undefined;
    this.watched = new Map();
  }

  private readonly controls: Readonly<Record<ControlCommand, (args: readonly string[], done: Done) => void>> = {
    QUIT: (_, done) => {
      done(OK);
      this.hasQuit = true;
      this.origin.quit();
    },
    MULTI: (_, done) => {
      // The transaction continues, as in Redis.
      if (this.transaction !== undefined) return done(new Failure('ERR MULTI calls can not be nested'));
      this.transaction = new Transaction();
      done(OK);
    },
    DISCARD: (_, done) => {
      if (this.transaction === undefined) throw new CommandError('ERR DISCARD without MULTI');
      this.discardTransaction();
      done(OK);
    },
    UNWATCH: (args, done) => {
      // Too late for the open transaction, after which nothing is watched anyway.
      if (this.transaction !== undefined) return this.enqueue(() => OK, args, done);
      this.watched = new Map();
      done(OK);
    },
    WATCH: (keys, done) => {
      if (keys.length === 0) throw wrongArity('WATCH');
      if (this.transaction !== undefined) return done(new Failure('ERR WATCH inside MULTI is not allowed'));
      const targets = keys.map((key) => this.targetOf(key, { isWrite: false }));
      if (new Set([...this.watched.keys(), ...targets.map(keyIdOf)]).size > WATCHED_MAX)
        throw new CommandError(`ERR a connection can watch at most ${WATCHED_MAX} keys`);
      let left = keys.length;
      let failure: Failure | undefined;
      for (const target of targets) {
        const watched = new WatchedKey();
        // The state that was seen first counts.
        if (!this.watched.has(keyIdOf(target))) this.watched.set(keyIdOf(target), { target, watched });
        this.queue.watch(target, watched, (failed) => {
          failure ??= failed;
          if (--left === 0) done(failure ?? OK);
        });
      }
    },
    EXEC: (_, done) => {
      const { transaction, watched } = this;
      if (transaction === undefined) throw new CommandError('ERR EXEC without MULTI');
      this.discardTransaction();
      const publish = this.pubsub.publishing(done, transaction.hasKeys || watched.size > 0);
      const parts = transaction.parts(watched, (key, isWrite) => this.targetOf(key, { isWrite }), publish);
      if (parts.length > 0) this.queue.addAtomic(parts);
    },
    /** Replies with the number of other owners that have the last write. It is on their disks already. */
    WAIT: (args, done) => {
      const owners = (): number => this.session.owners - 1;
      if (this.transaction !== undefined) return this.enqueue(owners, args, done);
      this.queue.addExclusive(async () => owners(), done);
    },
  };
}
