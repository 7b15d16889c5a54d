import type { RequestOutcome } from '../../../admin/request-history.ts';
import { type ErrorCode, StoreError } from '../../../platform/contracts/errors.ts';
import type { GetResult, SiblingView, WriteRequest, WriteResult } from '../../../replication/coordinator/api.ts';
import { costOfBytes, costOfScript, itemsDemand } from '../../serving/admission/demand.ts';
import type { Permit, Work } from '../../serving/admission/work.ts';
import type { RequestDeadline } from '../../serving/request-deadline.ts';
import { valueBytesMax } from '../../serving/value-limit.ts';
import type { KeyCommand } from '../commands/command.ts';
import { envOf } from '../commands/command.ts';
import { failureOf, wrongBucket } from '../protocol/errors.ts';
import { type Failure, LongReply, type Reply } from '../protocol/reply.ts';
import { scriptStepsTaken } from '../scripts/lua-command.ts';
import { entryOf } from './hash-expiry.ts';
import { paced } from './stored-reads.ts';
import { bytesOf, type GroupDeps, type Target, type Task } from './task.ts';
import { applySteps, updateOf } from './update.ts';
import { areRejectedTogether, repliesOf, scriptStepsOf } from './update-replies.ts';
import type { WatchedKey } from './watched-key.ts';

interface Queue {
  readonly deps: GroupDeps;
  timeLeftMs(deadline: RequestDeadline): number;
  write(group: KeyGroup, request: WriteRequest): void;
  ended(group: KeyGroup, isServed: boolean): void;
}

const TASKS_MAX = 64;
const BYTES_MAX = 256 * 1024;
/** Maximum number of reads in a group with writes. Each reply crosses the network, and may be as long as the value. */
const READS_MAX = 4;
/** A long reply never joins writes: the coordinator would compute it in one step, instead of in parts. */
const weightOfRead = ({ hasLongReply }: KeyCommand): number => (hasLongReply ? READS_MAX + 1 : 1);

export interface WatchOptions {
  readonly watched: WatchedKey | undefined;
  /** Called instead of the tasks' `onReply` if the watched key has changed. Undefined for `WATCH` itself. */
  readonly onChanged?: () => void;
  /** Set if the group has no tasks, and only reads the key's state. */
  readonly onRead?: (failure: Failure | undefined) => void;
}

/**
 * A batch of tasks on one key, executed as one request. If a limit rejects that, they are executed one by one, unless
 * they are a transaction: a command that frees space must not fail because of its neighbour in a pipeline.
 */
export class KeyGroup implements Work {
  /** The number of tasks that were added. */
  size = 0;
  private tasks: Task[] = [];
  /** The tasks after the current one, once they are executed one by one. */
  private later: Task[] | undefined;
  private bytes = 0;
  private measuredCost = 0;
  private isWrite = false;
  private reads = 0;
  private isBegun = false;
  private permit: Permit | undefined;
  private isDone = false;
  private readonly addedMs: number;
  /** When it began to wait for admission, and how long that took. */
  private queuedMs = 0;
  private admissionMs = 0;
  private startedMs = 0;

  constructor(
    private readonly queue: Queue,
    /** {@link keyIdOf} the target. */
    readonly keyId: string,
    readonly target: Target,
    private readonly watch: WatchOptions | undefined,
  ) {
    this.addedMs = queue.deps.service.options.clock.monotonicMs();
  }

  accepts({ command, args, target: { version, isReadOnly, token } }: Task): boolean {
    if (version !== this.target.version || isReadOnly !== this.target.isReadOnly || token !== this.target.token)
      return false;
    const reads = this.reads + (command.isWrite ? 0 : weightOfRead(command));
    const isMixed = (this.isWrite || command.isWrite) && reads > READS_MAX;
    const isFull = isMixed || this.tasks.length >= TASKS_MAX || this.bytes + bytesOf(args) > BYTES_MAX;
    return !(this.isBegun || this.watch !== undefined || isFull);
  }

  add(task: Task): void {
    this.size = this.tasks.push(task);
    this.bytes += bytesOf(task.args);
    if (task.command.isWrite) this.isWrite = true;
    else this.reads += weightOfRead(task.command);
  }

  /** Waits for admission. */
  wait(total: number): void {
    const { admission, options } = this.queue.deps.service;
    this.queuedMs = options.clock.monotonicMs();
    const demand = itemsDemand(this.target.bucket, 1, total, this.bytes);
    // The rest of a long pipeline must not keep later batches out.
    admission.schedule(demand, this, demand.kind === 'batches' ? undefined : this.addedMs);
  }

  start(permit: Permit): void {
    this.permit = permit;
    this.admissionMs = this.queue.deps.service.options.clock.monotonicMs() - this.queuedMs;
    this.execute();
  }

  private execute(): void {
    this.isBegun = true;
    this.startedMs = this.queue.deps.service.options.clock.monotonicMs();
    try {
      this.begin();
    } catch (error) {
      // Asynchronous to avoid deep recursion: the end of one group starts the next, and many may fail in a row.
      queueMicrotask(() => this.failed(error));
    }
  }

  private begin(): void {
    const { buckets, service } = this.queue.deps;
    const { bucket } = this.target;
    service.recheckPermission(this.target);
    if (this.isWrite && buckets.isReady(bucket)) return this.write();
    const running = this.isWrite
      ? buckets.whenWritable(bucket).then(() => this.write())
      : buckets.read(bucket, () => this.read());
    running.catch(this.failed);
  }

  reject(error: StoreError): void {
    this.isBegun = true;
    this.fail(failureOf(error, false));
  }

  /** The wait for admission counts if the client may have given up meanwhile (rule no-late-writes). */
  private get timeoutMs(): number {
    const { queue } = this;
    return queue.timeLeftMs(this.target.deadline) - (queue.deps.isClientClosed() ? this.admissionMs : 0);
  }

  private write(): void {
    const { service } = this.queue.deps;
    const { random } = service.options;
    const { bucket, key, version } = this.target;
    const { timeoutMs } = this;
    if (timeoutMs < 1) throw LATE;
    const change = updateOf(this.tasks, { version, seed: random.next() }, valueBytesMax(service, bucket));
    const watched = this.watch?.watched;
    const condition = watched?.condition(service.api.nowMs());
    if (watched !== undefined && (condition === undefined || this.isWatchedBucketDeleted)) throw CHANGED;
    const request = {
      bucket,
      key,
      timeoutMs,
      change,
      condition,
      readIn: watched?.missingIn,
      context: undefined,
      returnValue: false,
    };
    this.queue.write(this, request);
  }

  private get isWatchedBucketDeleted(): boolean {
    const since = this.watch?.watched?.missingIn;
    return since !== undefined && this.queue.deps.service.api.mayBeDeleted(this.target.bucket, since);
  }

  awaitWrite(result: Promise<WriteResult>): void {
    result
      .then((written) => {
        this.queue.deps.written(written.quorum.owners);
        this.measuredCost += costOfScript(scriptStepsOf(written));
        const replies = repliesOf(written, this.tasks.length);
        if (this.isDivisible && areRejectedTogether(this.tasks, replies)) this.divide();
        else this.reply(replies);
      })
      .catch(this.failed);
  }

  private get isDivisible(): boolean {
    return this.watch === undefined && this.tasks.length > 1;
  }

  private divide(): void {
    this.later = this.tasks;
    this.startNext();
  }

  /** Returns false if no task is left. */
  private startNext(): boolean {
    const task = this.later?.shift();
    if (task === undefined) return false;
    this.tasks = [task];
    this.isWrite = task.command.isWrite;
    this.execute();
    return true;
  }

  private read(): Promise<void> {
    const { service, buckets } = this.queue.deps;
    const { bucket, key, isReadOnly } = this.target;
    // A stale read would miss a change of a watched key.
    const r = this.watch?.watched !== undefined ? 'quorum' : isReadOnly ? 1 : undefined;
    const readMs = service.api.nowMs();
    const isEventual = !buckets.isLinearizable(bucket);
    return service.api.keys
      .get({ bucket, key, timeoutMs: Math.max(1, this.timeoutMs), r, paged: true })
      .then((found) => {
        service.recheckPermission(this.target);
        if (isEventual && found.siblings.length > 0) throw wrongBucket(bucket, 'it is used over HTTP already');
        return this.replyToReads(found, readMs);
      });
  }

  private replyToReads(found: GetResult, readMs: number): Promise<void> | void {
    const env = envOf(this.queue.deps.service);
    const { watch } = this;
    if (
      watch?.onChanged !== undefined &&
      (watch.watched?.isUnchanged(found, env.nowMs) === false || this.isWatchedBucketDeleted)
    )
      return this.failed(CHANGED);
    const [current] = found.siblings;
    this.measuredCost += costOfBytes(current?.value.length ?? 0);
    const compute = (): readonly Reply[] => {
      if (watch?.onChanged === undefined) watch?.watched?.record(found, readMs);
      const stepsBefore = scriptStepsTaken();
      const [replies] = applySteps(this.tasks, current && entryOf(current, env.nowMs, current.pages), env);
      this.measuredCost += costOfScript(scriptStepsTaken() - stepsBefore);
      return replies;
    };
    if (current?.pages === undefined) return this.replyPaced(compute(), current);
    return current.pages.run(compute).then((replies) => this.replyPaced(replies, current));
  }

  private replyPaced(replies: readonly Reply[], current: SiblingView | undefined): Promise<void> | void {
    this.watch?.onRead?.(undefined);
    if (current === undefined || !replies.some((reply) => reply instanceof LongReply)) return this.reply(replies);
    const { service, longReplies } = this.queue.deps;
    const pacing = { tickBudget: service.tickBudget, version: this.target.version, permits: longReplies };
    // Other reads need not wait for this one.
    this.permit?.release();
    return paced(replies, current, pacing).then((encoded) => this.reply(encoded));
  }

  private reply(replies: readonly Reply[]): void {
    for (const [index, task] of this.tasks.entries()) task.onReply(replies[index] ?? null);
    this.end('served');
  }

  private readonly failed = (error: unknown): void => {
    if (this.isDone) throw error;
    if (error instanceof StoreError && error.code === 'precondition-failed') {
      this.watch?.onChanged?.();
      return this.end('served');
    }
    if (this.isWrite && this.queue.deps.buckets.isDueToDeletion(this.target.bucket, error)) return this.execute();
    if (this.isDivisible && isOutOfSpace(error)) return this.divide();
    if (!(error instanceof StoreError)) {
      const { logger } = this.queue.deps.service.options;
      logger.error({ err: error, commands: this.tasks.map(({ name }) => name) }, 'a command failed unexpectedly');
    }
    const known = error instanceof StoreError ? error : new StoreError('internal', 'the log of the node says why');
    this.fail(failureOf(known, this.isWrite));
    this.end(outcomeOf(known));
  };

  private fail(failure: Failure): void {
    this.watch?.onRead?.(failure);
    for (const task of this.tasks) task.onReply(failure);
  }

  private end(outcome: RequestOutcome): void {
    const { service } = this.queue.deps;
    const nowMs = service.options.clock.monotonicMs();
    for (const { command } of this.tasks)
      service.api.requests.count(command.isWrite ? 'writes' : 'reads', outcome, nowMs - this.startedMs, nowMs);
    if (this.startNext()) return;
    this.isDone = true;
    this.permit?.release(this.measuredCost);
    this.queue.ended(this, outcome === 'served');
  }
}

const NO_SPACE: readonly ErrorCode[] = ['disk-full', 'quota-exceeded'];

const isOutOfSpace = (error: unknown): boolean =>
  error instanceof StoreError && NO_SPACE.includes(error.code) && error.details.outcome === 'not_applied';

const CLIENT_ERRORS: readonly ErrorCode[] = [
  'conflict',
  'wrong-type',
  'bad-parameter',
  'quota-exceeded',
  'unauthorized',
];
const MISSED: readonly ErrorCode[] = ['overloaded', 'quorum-not-met', 'deadline-exceeded'];

/** Classifies an error: some are the client's own, and not failures of the store. */
function outcomeOf({ code }: StoreError): RequestOutcome {
  if (CLIENT_ERRORS.includes(code)) return 'served';
  return MISSED.includes(code) ? 'missed' : 'failed';
}

const CHANGED = new StoreError('precondition-failed', 'a watched key may have changed');

export const LATE = new StoreError('not-ready', 'the command timed out before it began; nothing was done', {
  outcome: 'not_applied',
});
