/**
 * Commands that write one key after they have read others. Each key changes atomically, but not all of them together:
 * other clients may see intermediate states. The connection executes nothing else meanwhile.
 */

import type { Condition } from '../../../core/condition.ts';
import type { Epoch } from '../../../core/ids.ts';
import { DELETE } from '../../../core/key-change.ts';
import { pageIdGenerator } from '../../../features/collections/tree/page-format.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { sleep } from '../../../platform/contracts/ports.ts';
import type { SiblingView, WriteResult } from '../../../replication/coordinator/api.ts';
import { itemsDemand } from '../../serving/admission/demand.ts';
import type { Service } from '../../serving/service.ts';
import { valueBytesMax } from '../../serving/value-limit.ts';
import { CommandError } from '../commands/command-error.ts';
import type { GroupDeps, Target } from '../keys/task.ts';
import { failureOf, wrongBucket } from '../protocol/errors.ts';
import type { Failure, Reply } from '../protocol/reply.ts';
import { tooLarge } from '../protocol/size-errors.ts';
import { type Content, Contents } from './contents.ts';

export interface Procedure {
  /** The keys by the permission that they require. A key that is read and written is in both lists. */
  readonly reads: readonly string[];
  readonly writes: readonly string[];
  /** Errors: {@link CommandError}, `StoreError`. */
  run(keys: KeyAccess): Promise<Reply>;
}

/** Undefined if this form of the command has one key. Errors: {@link CommandError}. */
export type ProcedureOf = (args: readonly string[], name: string) => Procedure | undefined;

/** Runs the procedure. Errors: {@link CommandError}. Those of the store become replies. */
export async function runProcedure(
  { run, writes }: Procedure,
  targets: ReadonlyMap<string, Target>,
  deps: GroupDeps,
): Promise<Reply> {
  const keys = new KeyAccess(deps, targets);
  const isWrite = writes.length > 0;
  const [{ bucket } = { bucket: '' }] = targets.values();
  try {
    return await deps.service.admission.run(itemsDemand(bucket, targets.size, targets.size), () => {
      // Only here: a move that has begun must be completed or undone.
      for (const target of targets.values()) deps.service.recheckPermission(target);
      return run(keys);
    });
  } catch (error) {
    if (error instanceof StoreError) return keys.failureOf(error, isWrite);
    throw error;
  }
}

const READS_AT_ONCE = 64;
const READ_BYTES_MAX = 64 * 1024 * 1024;

/** The reads and writes of one procedure, under a common deadline. */
export class KeyAccess {
  /** Since the first write, an error no longer means that nothing was changed. */
  private hasWritten = false;
  /** The epoch of the first read. */
  private readIn: Epoch | undefined;
  /** The deadline on the monotonic clock, which is set at the first access. */
  private endMs: number | undefined;
  private readonly extended = new Set<string>();
  /** The size of the largest value that was read of each key. */
  private readonly largest = new Map<string, number>();

  constructor(
    private readonly deps: Pick<GroupDeps, 'buckets' | 'written'> & {
      readonly service: Pick<Service, 'api' | 'options'>;
    },
    private readonly targets: ReadonlyMap<string, Target>,
  ) {}

  get contents(): Contents {
    const { options } = this.deps.service;
    return new Contents(pageIdGenerator((length) => options.random.bytes(length)));
  }

  failureOf(error: StoreError, isWrite: boolean): Failure {
    if (!this.hasWritten) return failureOf(error, isWrite);
    return failureOf(new StoreError(error.code, error.message, { ...error.details, outcome: 'unknown' }), true);
  }

  /** Returns false without waiting once half of the command's time is over. */
  async pause(ms: number): Promise<boolean> {
    const { clock, limits } = this.deps.service.options;
    if (this.leftMs() - ms < limits.requestTimeoutMs / 2) return false;
    await sleep(clock, ms);
    return true;
  }

  async readAll(names: readonly string[]): Promise<readonly (SiblingView | undefined)[]> {
    const found: (SiblingView | undefined)[] = [];
    let bytes = 0;
    for (let at = 0; at < names.length; at += READS_AT_ONCE)
      for (const one of await Promise.all(names.slice(at, at + READS_AT_ONCE).map((name) => this.read(name)))) {
        bytes += one?.value.length ?? 0;
        found.push(one);
        if (bytes > READ_BYTES_MAX)
          throw new CommandError(`ERR the values of these keys have more than ${READ_BYTES_MAX} bytes in total`);
      }
    return found;
  }

  async read(name: string): Promise<SiblingView | undefined> {
    const { buckets, service } = this.deps;
    const { bucket, key } = this.targetOf(name);
    const get = () => service.api.keys.get({ bucket, key, timeoutMs: this.leftMs(), paged: true });
    const { siblings, quorum } = await buckets.read(bucket, get);
    this.readIn ??= quorum.epoch;
    if (siblings.length > 0 && !buckets.isLinearizable(bucket))
      throw wrongBucket(bucket, 'it is used over HTTP already');
    this.largest.set(name, Math.max(this.largest.get(name) ?? 0, siblings[0]?.value.length ?? 0));
    return siblings[0];
  }

  /** Writes the content, or deletes the key if it is undefined. Returns undefined if the condition was not met. */
  async write(name: string, content: Content | undefined, condition?: Condition): Promise<WriteResult | undefined> {
    const { buckets, service, written } = this.deps;
    const { bucket, key } = this.targetOf(name);
    const { contentType = '', value = new Uint8Array(), meta = [], ttlMs, staged } = content ?? {};
    const limit = valueBytesMax(service, bucket);
    if (staged === undefined && value.length > limit && value.length > (await this.largestOf(name)))
      throw new CommandError(tooLarge('value', limit));
    if (!buckets.isReady(bucket)) await buckets.whenWritable(bucket);
    const change = content === undefined ? DELETE : ({ kind: 'put', contentType, value, meta } as const);
    const common = { condition, context: undefined, returnValue: false, ttlMs, staged, timeoutMs: this.leftMs() };
    try {
      const startedMs = service.options.clock.monotonicMs();
      const result = await service.api.keys.write({ bucket, key, change, readIn: this.readIn, ...common });
      if (staged !== undefined) this.extendOnce(name, startedMs);
      this.hasWritten = true;
      written(result.quorum.owners);
      return result;
    } catch (error) {
      if (error instanceof StoreError && error.code === 'precondition-failed') return undefined;
      throw error;
    }
  }

  /** A value above a limit that was lowered later may shrink, and a move that is undone may restore it. */
  private async largestOf(name: string): Promise<number> {
    if (!this.largest.has(name)) await this.read(name);
    return this.largest.get(name) ?? 0;
  }

  /** Extends the deadline by the time that writing a key's pages took. Only once, or retries could go on for ever. */
  private extendOnce(name: string, startedMs: number): void {
    if (this.endMs === undefined || this.extended.has(name)) return;
    this.extended.add(name);
    this.endMs += this.deps.service.options.clock.monotonicMs() - startedMs;
  }

  private targetOf(name: string): Target {
    return this.targets.get(name) as Target;
  }

  private leftMs(): number {
    const { clock, limits } = this.deps.service.options;
    const nowMs = clock.monotonicMs();
    this.endMs ??= nowMs + limits.requestTimeoutMs;
    const leftMs = this.endMs - nowMs;
    if (leftMs < 1) throw new StoreError('deadline-exceeded', 'other clients kept changing the keys');
    return leftMs;
  }
}
