import { backoffMs } from '../../../core/backoff.ts';
import type { Epoch } from '../../../core/ids.ts';
import { type Entry, sizeOf } from '../../../features/collections/types/value.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { sleep, type Timer } from '../../../platform/contracts/ports.ts';
import type { WriteRequest } from '../../../replication/coordinator/api.ts';
import { keyDemand } from '../../serving/admission/demand.ts';
import { valueBytesMax } from '../../serving/value-limit.ts';
import type { KeyCommand, Step } from '../commands/command.ts';
import { envOf } from '../commands/command.ts';
import { WRONG_TYPE } from '../commands/command-error.ts';
import { COMMANDS_ON_KEYS } from '../commands/single-key.ts';
import { withEntries } from '../keys/stored-reads.ts';
import { bytesOf, type GroupDeps, type Target } from '../keys/task.ts';
import { updateOf } from '../keys/update.ts';
import { repliesOf } from '../keys/update-replies.ts';
import { failureOf } from '../protocol/errors.ts';
import { encodeReply, Failure, isWrongType, type Reply } from '../protocol/reply.ts';
import {
  attempt,
  countOf,
  type End,
  endOf,
  endsOf,
  fingerprintOf,
  ITEMS_MAX,
  itemsFrom,
  type PopCommand,
  putBack,
  replyWith,
  TAKE,
  takenIn,
  UNTAKE,
  without,
} from './take.ts';
import type { Queue, Waiter } from './waiter.ts';

export interface WaitQueueDeps extends Pick<GroupDeps, 'service' | 'buckets'> {
  /** Generates an idempotency key for each write. Writes whose keys a coordinator generates cannot be retried. */
  readonly newIdempotencyKey: () => string;
  /** The size of this node's items that wait to be put back. */
  readonly held: { bytes: number };
}

const BATCH_MAX = 64;
const RETRY_MS = 300;
/** How long a write with an unknown outcome is retried. Its idempotency key is remembered for longer. */
const RETRY_FOR_MS = 30_000;
/** Attempts after which any seen item will do: other clients may keep pushing items in front of the first. */
const ATTEMPTS_MAX = 3;
/** Items that `TAKE` names beyond those wanted, in case other nodes take the first ones. */
const SPARE = 32;
/** How long an empty queue is kept: workers return soon after they have finished a job. */
const LINGER_MS = 100;

/** Limits for items that wait to be put back: their memory, and the pause between two attempts. */
const HELD_BYTES_MAX = 64 * 1024 * 1024;
const PAUSE_MS_MAX = 5000;
/** Approximate overhead of the items of one client. */
const HELD_ENTRY_BYTES = 4096;

interface Offer {
  readonly pop: PopCommand;
  readonly count: number;
}

type Batch = ReadonlyMap<Waiter, Offer>;

const sizeIn = (entry: Entry | undefined): number => (entry === undefined ? 0 : sizeOf(entry.value));

/**
 * The FIFO queue of this node's clients that block on one key. A changed key is read once for a batch of them, and one
 * write takes their items. If other nodes have taken all that were seen, the key is read again.
 */
export class WaitQueue implements Queue {
  private readonly waiting = new Map<Waiter, PopCommand>();
  private readonly unfollow: () => void;
  private isStale = false;
  private isServing = false;
  private attempts = 0;
  /** The rest of the entry that was last seen, as far as this node knows. */
  private known: Entry | undefined;
  /** Only the ends of the entry were read, so its rest is not known. */
  private isExcerpt = false;
  private closing: Timer | undefined;

  constructor(
    private readonly deps: WaitQueueDeps,
    private readonly target: Pick<Target, 'bucket' | 'key'>,
    private readonly closed: () => void,
  ) {
    this.unfollow = deps.service.api.watch.follow(target.bucket, target.key, () => this.changed());
  }

  join(waiter: Waiter, pop: PopCommand): void {
    this.waiting.set(waiter, pop);
  }

  leave(waiter: Waiter): void {
    this.waiting.delete(waiter);
    this.closeIfEmpty();
  }

  changed(): void {
    this.isStale = true;
    if (!this.isServing && this.waiting.size > 0) void this.serve();
  }

  private closeIfEmpty(): void {
    if (this.isServing || this.waiting.size > 0) return;
    this.closing ??= this.deps.service.options.clock.after(LINGER_MS, () => {
      this.closing = undefined;
      if (this.isServing || this.waiting.size > 0) return;
      this.unfollow();
      this.closed();
    });
  }

  private async serve(): Promise<void> {
    const { admission } = this.deps.service;
    this.isServing = true;
    while (this.isStale && this.waiting.size > 0) {
      this.isStale = false;
      try {
        await admission.run(keyDemand(this.target.bucket), () => this.serveFirst());
      } catch (error) {
        this.failed(error);
      }
    }
    this.isServing = false;
    this.closeIfEmpty();
  }

  private async serveFirst(): Promise<void> {
    const { known } = this;
    this.known = undefined;
    let [found, batch] = [known, this.offer(known, { mayBeStale: true })];
    if (batch.size === 0) {
      found = await this.read();
      batch = this.offer(found, { mayBeStale: false });
    }
    const [first] = batch.values();
    if (first === undefined) {
      // A client that blocks on several keys may choose this one once it knows the others.
      if (!this.isExcerpt) this.known = found;
      return;
    }
    const end = endOf(first.pop);
    this.isStale = true;
    try {
      await (end === undefined ? this.move(batch) : this.take(found, end, batch));
    } catch (error) {
      const isKnown = error instanceof StoreError && error.details.outcome === 'not_applied';
      for (const waiter of batch.keys()) {
        if (isKnown) waiter.release();
        else waiter.end(this.failureOf(error, true));
      }
      if (!this.deps.buckets.isDueToDeletion(this.target.bucket, error)) throw error;
    }
  }

  private async take(found: Entry | undefined, end: End, batch: Batch): Promise<void> {
    const wanted = [...batch.values()].reduce((sum, { count }) => sum + count, 0);
    const most = Math.min(wanted, ITEMS_MAX);
    const seen = itemsFrom(found, end, Math.min(most + SPARE, ITEMS_MAX));
    const mode = this.attempts < ATTEMPTS_MAX ? 'first' : 'any';
    const args = [end, String(most), mode, ...seen.map(fingerprintOf)];
    const reply = await this.write({ name: 'TAKE', command: TAKE, args });
    if (typeof reply !== 'number') throw new StoreError('internal', encodeReply(reply, 2).trim());
    const [start, count] = takenIn(reply);
    this.attempts = count === 0 ? this.attempts + 1 : 0;
    if (count > 0 && mode === 'first' && !this.isExcerpt)
      this.known = without(found, end, start + count, envOf(this.deps.service, 0));
    let at = start;
    for (const [waiter, one] of batch) {
      const items = seen.slice(at, Math.min(at + one.count, start + count));
      at += items.length;
      if (items.length === 0) waiter.release();
      else if (!waiter.serve(replyWith(one.pop, items))) void this.putBack(putBack(end, items));
    }
  }

  /** Moves an item within the list, so that it is not lost if the reply is. */
  private async move(batch: Batch): Promise<void> {
    for (const [waiter, { pop }] of batch) {
      const reply = await this.write({ ...pop, command: COMMANDS_ON_KEYS.get(pop.name) as KeyCommand });
      if (reply === null || isWrongType(reply)) waiter.release();
      else waiter.serve(reply);
    }
  }

  private async read(): Promise<Entry | undefined> {
    const { service, buckets } = this.deps;
    const { limits } = service.options;
    if (!buckets.isReady(this.target.bucket)) await buckets.whenWritable(this.target.bucket);
    const { siblings } = await service.api.keys.get({
      ...this.target,
      timeoutMs: limits.requestTimeoutMs,
      paged: true,
    });
    this.isExcerpt = siblings[0]?.pages !== undefined;
    return withEntries(siblings, service.api.nowMs(), ([entry]) =>
      entry && this.isExcerpt ? endsOf(entry, this.wantedMax + SPARE) : entry,
    );
  }

  /** An upper bound for the items that the next batch takes, and so for how much of a paged value is read. */
  private get wantedMax(): number {
    let [sum, largest] = [0, 0];
    for (const pop of this.waiting.values()) {
      sum += countOf(pop);
      largest = Math.max(largest, countOf(pop));
    }
    return Math.min(sum, BATCH_MAX * largest, ITEMS_MAX);
  }

  /**
   * Selects clients that take from the same end, with the number of items that each would get if no other node took
   * any. With `mayBeStale`, errors that result from `found` are ignored.
   */
  private offer(found: Entry | undefined, { mayBeStale }: { readonly mayBeStale: boolean }): Batch {
    const batch = new Map<Waiter, Offer>();
    let end: End | undefined;
    let entry = found;
    for (const [waiter, pop] of this.waiting) {
      if (entry === undefined && (mayBeStale || !waiter.needsEmptyOffers)) continue;
      const own = endOf(pop);
      if (batch.size === BATCH_MAX || (batch.size > 0 && (own === undefined || own !== end))) {
        this.isStale = true;
        break;
      }
      const [reply, after] = attempt(pop, entry, envOf(this.deps.service, 0));
      if ((mayBeStale && reply instanceof Failure) || !waiter.offer(this, reply)) continue;
      batch.set(waiter, { pop, count: sizeIn(entry) - sizeIn(after) });
      [end, entry] = [own, after];
    }
    return batch;
  }

  /**
   * Retries the step until its outcome is known. If a retry finds nothing to take, that is
   * final: only a later version can have changed what was seen, and an earlier attempt cannot replace that one.
   */
  private async write(step: Step, readIn?: Epoch): Promise<Reply> {
    const { service, newIdempotencyKey } = this.deps;
    const { clock, limits } = service.options;
    const request: WriteRequest = {
      ...this.target,
      readIn,
      idempotencyKey: newIdempotencyKey(),
      context: undefined,
      returnValue: false,
      change: updateOf([step], { version: 2, seed: 0 }, valueBytesMax(service, this.target.bucket)),
      timeoutMs: limits.requestTimeoutMs,
    };
    const beganMs = clock.monotonicMs();
    for (let unknown: StoreError | undefined; ; ) {
      const ageMs = clock.monotonicMs() - beganMs;
      try {
        const written = await service.api.keys.write({ ...request, ageMs: unknown === undefined ? 0 : ageMs });
        const [reply = 0] = repliesOf(written, 1);
        return reply;
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        if (unknown === undefined && error.details.outcome === 'not_applied') throw error;
        unknown ??= error;
        if (ageMs > RETRY_FOR_MS) throw unknown;
        await sleep(clock, RETRY_MS);
      }
    }
  }

  /** Keeps the items until the store accepts them, for example once a full disk has space again. */
  private async putBack(back: PopCommand): Promise<void> {
    const { service, held } = this.deps;
    const { clock, logger } = service.options;
    const bytes = HELD_ENTRY_BYTES + bytesOf(back.args);
    held.bytes += bytes;
    try {
      const { epoch } = service.api.cluster();
      for (let retries = 0; !(await this.tryToPutBack(back, epoch)); retries++) {
        if (held.bytes > HELD_BYTES_MAX) throw new StoreError('overloaded', 'too many items wait to be put back');
        if (retries === 0) logger.warn(this.target, 'items of a disconnected client wait to be put back');
        await sleep(clock, backoffMs({ firstMs: RETRY_MS, maxMs: PAUSE_MS_MAX }, retries));
      }
    } catch (error) {
      logger.error({ err: error, ...this.target }, 'could not put back the items popped for a disconnected client');
    } finally {
      held.bytes -= bytes;
    }
  }

  /** Returns false if nothing was changed, and a later attempt may succeed. */
  private async tryToPutBack({ name, args }: PopCommand, takenIn: Epoch): Promise<boolean> {
    const step = { name: 'UNTAKE', command: UNTAKE, args: [name, ...args] };
    try {
      const reply = await this.write(step, takenIn);
      if (isWrongType(reply)) throw new StoreError('wrong-type', WRONG_TYPE);
      return !(reply instanceof Failure);
    } catch (error) {
      const { outcome, retryable = true } = error instanceof StoreError ? error.details : {};
      if (outcome === 'not_applied' && retryable) return false;
      throw error;
    }
  }

  private failed(error: unknown): void {
    const failure = this.failureOf(error, false);
    // Retry after a delay: some errors return immediately.
    this.isStale = false;
    this.deps.service.options.clock.after(RETRY_MS, () => this.changed());
    for (const waiter of this.waiting.keys()) waiter.onKeyFailed(failure);
  }

  private failureOf(error: unknown, isWrite: boolean): Failure {
    if (error instanceof StoreError) return failureOf(error, isWrite);
    this.deps.service.options.logger.error({ err: error }, 'could not serve a blocked client');
    return failureOf(new StoreError('internal', 'the log of the node says why'), isWrite);
  }
}
