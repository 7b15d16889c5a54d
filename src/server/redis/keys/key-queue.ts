import { Fifo } from '../../../core/fifo.ts';
import type { StoreError } from '../../../platform/contracts/errors.ts';
import type { WriteRequest } from '../../../replication/coordinator/api.ts';
import type { RequestDeadline } from '../../serving/request-deadline.ts';
import { failureOf } from '../protocol/errors.ts';
import { Failure, type Reply } from '../protocol/reply.ts';
import { KeyGroup, LATE, type WatchOptions } from './key-group.ts';
import { type GroupDeps, keyIdOf, type Target, type Task } from './task.ts';
import type { WatchedKey } from './watched-key.ts';

export interface QueueDeps extends GroupDeps {
  /** Backpressure: false while too many reply bytes are unsent. Replies that wait for the `oldest` do not delay it. */
  readonly hasCapacity: (command: 'any' | 'oldest') => boolean;
}

/** The commands of a transaction on one key, applied atomically, and only if a watched key is unchanged. */
export interface AtomicPart {
  readonly target: Target;
  readonly tasks: readonly Task[];
  readonly watch: WatchOptions;
}

/** Maximum number of concurrent groups per connection. Their values may be large. */
const GROUPS_MAX = 64;
/** With this many tasks, no further command is added. Each may get a large reply, even if they share a group. */
const TASKS_MAX = 2 * GROUPS_MAX;
/** Maximum age of a command when it starts, unless the client receives replies meanwhile. */
const WAIT_MS_MAX = 60_000;

/** Commands that may run concurrently, since no client could observe it. */
interface Stage {
  isWrite: boolean;
  readonly groups: Map<string, KeyGroup>;
  readonly waiting: Fifo<Waiting>;
  /** Number of groups that are waiting or in flight. */
  open: number;
}

interface Waiting {
  /** The number of its tasks. */
  readonly size: number;
  /** `total`: how many may run concurrently, which decides their flow. */
  wait(total: number): void;
  reject(error: StoreError): void;
}

/**
 * Executes a connection's commands so that they appear to run in order. A write starts when everything before it is
 * done, and everything after it waits for it, even reads: if two clients each write a key and then read the other's,
 * they must not both miss the other's write. Reads run concurrently, as do the keys of one command, such as `MSET`, or
 * of one transaction. Successive commands on one key are batched into one change.
 */
export class KeyQueue {
  /** The first stage is running. */
  private readonly stages: Stage[] = [];
  private running = 0;
  /** The tasks of all groups that have not ended. */
  private tasks = 0;
  /** Writes that have started in this event-loop tick. */
  private pendingWrites: { readonly group: KeyGroup; readonly request: WriteRequest }[] = [];
  /** When a request of the connection last succeeded, on the monotonic clock. */
  private servedMs = Number.NEGATIVE_INFINITY;

  constructor(readonly deps: QueueDeps) {}

  /** The number of keys that would start together. */
  get waitingKeys(): number {
    return this.stages.find(({ open }) => open > 0)?.waiting.size ?? 0;
  }

  get isFull(): boolean {
    return this.tasks >= TASKS_MAX;
  }

  /** Adds the tasks of one command. Call {@link begin} afterwards. */
  add(tasks: readonly Task[]): void {
    const isWrite = tasks.some(({ command }) => command.isWrite);
    const last = this.stages.at(-1);
    const isReading = !isWrite && last?.isWrite === false;
    let stage =
      last !== undefined && (isReading || continues(last, tasks)) ? last : this.newStage(isWrite ? 'write' : 'read');
    stage.isWrite ||= isWrite;
    this.tasks += tasks.length;
    for (const task of tasks) {
      const keyId = keyIdOf(task.target);
      let group = stage.groups.get(keyId);
      if (group?.accepts(task) !== true) {
        // One `MSET` can overflow the group of a key. The next group must run later, so that the last value wins.
        if (isWrite && group !== undefined) stage = this.newStage('write');
        group = this.addGroup(stage, keyId, task.target);
      }
      group.add(task);
    }
  }

  addAtomic(parts: readonly AtomicPart[]): void {
    const stage = this.newStage('write');
    for (const { target, tasks, watch } of parts) {
      const group = this.addGroup(stage, keyIdOf(target), target, watch);
      for (const task of tasks) group.add(task);
      this.tasks += tasks.length;
    }
  }

  /** Stores the key's state after all earlier commands in `watched`. */
  watch(target: Target, watched: WatchedKey, done: (failure: Failure | undefined) => void): void {
    const last = this.stages.at(-1);
    const stage = last?.isWrite === false ? last : this.newStage('read');
    this.addGroup(stage, keyIdOf(target), target, { watched, onRead: done });
  }

  /** Runs `work` while nothing else of this connection is in flight. It must not reject. */
  addExclusive(work: () => Promise<Reply>, done: (reply: Reply) => void): void {
    const wait = (): void => {
      void work().then((reply) => {
        done(reply);
        this.ended(undefined, !(reply instanceof Failure));
      });
    };
    const stage = this.newStage('write');
    stage.waiting.push({ size: 0, wait, reject: (error) => done(failureOf(error, false)) });
    stage.open++;
  }

  /**
   * As {@link addExclusive}, for a write of several steps. A late write is refused. One that begins in time gets its
   * whole timeout, because a shorter one could leave it half done.
   */
  addExclusiveWrite(deadline: RequestDeadline, work: () => Promise<Reply>, done: (reply: Reply) => void): void {
    this.addExclusive(async () => (this.timeLeftMs(deadline) < 1 ? failureOf(LATE, false) : work()), done);
  }

  /** The timeout of a command that begins now. If it is below 1, a write must not begin (rule no-late-writes). */
  timeLeftMs(deadline: RequestDeadline): number {
    const { clock, limits } = this.deps.service.options;
    const leftMs = WAIT_MS_MAX - (clock.monotonicMs() - Math.max(deadline.readMs, this.servedMs));
    return deadline.leftForCommand(Math.min(limits.requestTimeoutMs, leftMs));
  }

  /** Calls `run` once all earlier commands have ended, and before later ones start; or with the reason why not. */
  whenIdle(run: (rejection: Failure | undefined) => void): void {
    this.addExclusive(
      async () => null,
      (reply) => run(reply instanceof Failure ? reply : undefined),
    );
  }

  /** Starts waiting groups. Call it once everything that has arrived together is added. */
  begin(): void {
    const { deps } = this;
    while (this.stages[0]?.open === 0) this.stages.shift();
    const waiting = this.stages[0]?.waiting;
    if (waiting === undefined || waiting.size === 0 || this.running >= GROUPS_MAX) return;
    const hasCapacity = deps.hasCapacity('any');
    // All unsent replies may be waiting for the oldest command, so they must not delay it.
    if (!hasCapacity && !(this.running === 0 && deps.hasCapacity('oldest'))) return;
    const total = this.running + waiting.size;
    const next = waiting.shiftMany(hasCapacity ? GROUPS_MAX - this.running : 1);
    this.running += next.length;
    for (const one of next) one.wait(total);
  }

  /** Replies with the error to everything that has not started. */
  reject(error: StoreError): void {
    for (const stage of this.stages) {
      stage.open -= stage.waiting.size;
      for (const one of stage.waiting.shiftMany(stage.waiting.size)) {
        this.tasks -= one.size;
        one.reject(error);
      }
    }
  }

  write(group: KeyGroup, request: WriteRequest): void {
    if (this.pendingWrites.push({ group, request }) === 1) queueMicrotask(() => this.writeAll());
  }

  ended(group: KeyGroup | undefined, isServed: boolean): void {
    if (isServed) this.servedMs = this.deps.service.options.clock.monotonicMs();
    this.running--;
    this.tasks -= group?.size ?? 0;
    const [stage] = this.stages;
    if (stage !== undefined) {
      stage.open--;
      if (group !== undefined && stage.groups.get(group.keyId) === group) stage.groups.delete(group.keyId);
    }
    this.begin();
  }

  private writeAll(): void {
    const { pendingWrites } = this;
    this.pendingWrites = [];
    const results = this.deps.service.api.keys.writeAll(pendingWrites.map(({ request }) => request));
    for (const [index, result] of results.entries()) pendingWrites[index]?.group.awaitWrite(result);
  }

  private newStage(kind: 'read' | 'write'): Stage {
    const stage = { isWrite: kind === 'write', groups: new Map(), waiting: new Fifo<Waiting>(), open: 0 };
    this.stages.push(stage);
    return stage;
  }

  private addGroup(stage: Stage, keyId: string, target: Target, watch?: WatchOptions): KeyGroup {
    const group = new KeyGroup(this, keyId, target, watch);
    stage.groups.set(keyId, group);
    stage.waiting.push(group);
    stage.open++;
    return group;
  }
}

/** Returns whether the command can join the group on the stage's only key. */
function continues({ open, groups }: Stage, [task, ...others]: readonly Task[]): boolean {
  if (open !== 1 || task === undefined || others.length > 0) return false;
  return groups.get(keyIdOf(task.target))?.accepts(task) === true;
}
