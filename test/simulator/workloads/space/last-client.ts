import { objectKey } from '../../../../src/core/ids.ts';
import { invariant } from '../../../../src/core/invariant.ts';
import { StoreError } from '../../../../src/platform/contracts/errors.ts';
import type { StagedPages } from '../../../../src/platform/contracts/page-access.ts';
import { Contents } from '../../../../src/server/redis/procedures/contents.ts';
import { type RedisCommand, redisUpdate } from '../../../support/redis-updates.ts';
import { isStateEverywhere } from '../../checkers/at-rest.ts';
import { expectAllPages } from '../../checkers/collections.ts';
import { expectLittleGarbage, expectNoGarbageIfFull } from '../../checkers/space.ts';
import type { CollectionType } from '../../planning/collection-plan.ts';
import { seedOf } from '../../planning/swarm.ts';
import type { Simulation } from '../../simulation.ts';
import { Dice } from '../../world/chance.ts';
import type { Serving } from '../../world/machine.ts';
import { additionOf, COLLECTIONS_BUCKET, liveBytesOf, membersIn } from '../large-collections.ts';

const TIMEOUT_MS = 3000;
/** A sweep that needs a new ballot takes two grace periods, and an owner that is not the proposer waits for a third. */
const PATIENCE_MS = 20_000;
/** The sweeper's grace period, and a tick. */
const SWEEP_MS = 6000;
const TAKEOVER_MS = 30_000;
const RETRY_MS = 500;
/** Nodes have polled their disks and quotas by then, and have sent a heartbeat. */
const NOTICE_MS = 2000;
/** Its reserve of 400 kB has room for the pages of one removal. */
const DISK_BYTES = 8e6;
const REMOVED_AT_ONCE = 6;
/** Together more than the quarter of its reserve that a full disk must regain before it accepts writes again. */
const BALLAST = Array.from({ length: 30 }, (_, index) => `ballast ${index} `);
const BALLAST_BYTES = 8000;

type Removal = (names: readonly string[]) => RedisCommand;

/** Each removes as many members as it is given. */
const REMOVALS: Readonly<Record<CollectionType, readonly Removal[]>> = {
  list: [({ length }) => ['RPOP', `${length}`], ({ length }) => ['LTRIM', `${length}`, '-1']],
  hash: [(names) => ['HDEL', ...names], (names) => ['HEXPIRE', '0', 'FIELDS', `${names.length}`, ...names]],
  set: [(names) => ['SREM', ...names], ({ length }) => ['SPOP', `${length}`]],
  zset: [
    (names) => ['ZREM', ...names],
    ({ length }) => ['ZPOPMAX', `${length}`],
    ({ length }) => ['ZREMRANGEBYRANK', '0', `${length - 1}`],
  ],
};

/** The only client of a collection after the faults. It checks that removals succeed, and that they free space. */
export class LastClient {
  private readonly dice: Dice;
  private readonly address: { readonly bucket: string; readonly key: string; readonly timeoutMs: number };

  constructor(
    private readonly simulation: Simulation,
    private readonly type: CollectionType,
  ) {
    this.dice = new Dice(seedOf(simulation.plan.seed, 'collections') + 1);
    this.address = { bucket: COLLECTIONS_BUCKET, key: type, timeoutMs: TIMEOUT_MS };
  }

  /** Ends with a collection that needs no pages. */
  async run(): Promise<void> {
    await this.add(BALLAST, BALLAST_BYTES);
    await this.dice.pick([this.shrinkCopy, this.shrinkBesideReader, this.leaveFullDisks, this.leaveQuota]).call(this);
    await this.send(['DEL']);
  }

  async expectLittleGarbage(held?: ReadonlySet<string>): Promise<void> {
    const { simulation, type } = this;
    const liveBytes = liveBytesOf(type, await this.members());
    await expectLittleGarbage(simulation, objectKey(COLLECTIONS_BUCKET, type), liveBytes, held);
  }

  private async shrink(held?: ReadonlySet<string>): Promise<void> {
    await this.remove(0.8);
    await this.simulation.until(SWEEP_MS + NOTICE_MS, () => false);
    await this.expectLittleGarbage(held);
  }

  /**
   * A sweep meets the pages of the copy before any version reaches them, and must keep them (rule sweep-older-pages).
   */
  private async shrinkCopy(): Promise<void> {
    const { simulation, address, dice } = this;
    await this.ask('a slow copy', async ({ keys }) => {
      const [found] = (await keys.get({ ...address, paged: true })).siblings;
      invariant(found !== undefined, 'the collection has its ballast');
      const { staged, value, contentType, meta } = new Contents(() => `copy${dice.whole(0, 1e9)}`).copyOf(found);
      async function* slowly(batches: StagedPages['batches']) {
        yield* batches;
        await new Promise<void>((resolve) => simulation.onceWithin(NOTICE_MS, resolve));
      }
      const write = {
        change: { kind: 'put', value, contentType, meta },
        context: undefined,
        returnValue: false,
      } as const;
      await keys.write({ ...address, ...write, staged: staged && { ...staged, batches: slowly(staged.batches) } });
    });
    await simulation.until(SWEEP_MS, () => false);
    await expectAllPages(simulation, [objectKey(COLLECTIONS_BUCKET, this.type)]);
    await this.shrink();
  }

  private async shrinkBesideReader(): Promise<void> {
    const held = new Set<string>();
    const release = await this.ask('a long read', async ({ keys }) => {
      const [found] = (await keys.get({ ...this.address, paged: true })).siblings;
      for await (const pages of found?.pages?.walk(found.value, () => true) ?? [])
        for (const { name } of pages) held.add(name);
      return found?.pages?.hold(found.value);
    });
    await this.shrink(held);
    release?.();
    this.simulation.tally.note('a collection shrank beside a reader');
  }

  private async leaveFullDisks(): Promise<void> {
    const { machines } = this.simulation;
    // A disk that only its node fills always has room for the next checkpoint, so none must be pending. Nor must
    // a sweep: it would hide that the full disk causes none.
    await this.simulation.until(TAKEOVER_MS + 2 * SWEEP_MS, () => false);
    for (const { disk } of machines) disk.limit(DISK_BYTES, 0);
    await this.simulation.until(NOTICE_MS, () => false);
    await this.remove(0.05);
    await expectNoGarbageIfFull(this.simulation, objectKey(COLLECTIONS_BUCKET, this.type));
    await this.leave('full disks');
    for (const { disk } of machines) disk.unlimit();
    await this.simulation.until(NOTICE_MS, () => false);
  }

  private async leaveQuota(): Promise<void> {
    const usage = await this.ask('the usage', ({ api }) => api.keys.usageOf(COLLECTIONS_BUCKET, TIMEOUT_MS));
    await this.setQuota(usage?.bytes);
    await this.leave('a full bucket');
  }

  private async leave(what: string): Promise<void> {
    await this.simulation.until(NOTICE_MS, () => false);
    await this.remove(1);
    await this.add(['again'], 1000);
    this.simulation.tally.note(`a client made room in ${what}`);
  }

  private async remove(share: number): Promise<void> {
    const members = await this.members();
    const names = members.slice(0, share * members.length).map((member) => member.replace(/=.*/, ''));
    const removal = this.dice.pick(REMOVALS[this.type]);
    const expected = members.length - names.length;
    while (names.length > 0) await this.send(removal(names.splice(0, REMOVED_AT_ONCE)));
    const { length } = await this.members();
    if (length !== expected && this.simulation.violations.length === 0)
      this.simulation.violated('collections', `removals have left ${length} members instead of ${expected}`);
  }

  private add(names: readonly string[], bytes: number): Promise<unknown> {
    const memberOf = (name: string): [string, string] =>
      this.type === 'hash' ? [name, name.padEnd(bytes, '.')] : [name.padEnd(bytes, '.'), '1'];
    return this.send(additionOf(this.type, names.map(memberOf)));
  }

  private async members(): Promise<readonly string[]> {
    const found = (await this.ask('a read', ({ keys }) => keys.get(this.address)))?.siblings[0];
    return found === undefined ? [] : membersIn(found.value);
  }

  /** The name makes sure that it is applied once. */
  private send(command: RedisCommand): Promise<unknown> {
    const idempotencyKey = `last ${this.dice.next()}`;
    const write = { change: redisUpdate([command]), idempotencyKey, context: undefined, returnValue: false };
    return this.ask(command[0], ({ keys }) => keys.write({ ...this.address, ...write }));
  }

  async setQuota(quotaBytes: number | undefined): Promise<void> {
    const properties = { conflict: 'refuse', ...(quotaBytes !== undefined && { quotaBytes }) } as const;
    await this.ask('the quota', ({ api }) => api.putBucket(COLLECTIONS_BUCKET, properties, TIMEOUT_MS));
    await this.simulation.until(NOTICE_MS, () => isStateEverywhere(this.simulation));
  }

  /** Repeats the request until it succeeds. Undefined after a violation. */
  private async ask<T>(what: string, request: (node: Serving) => Promise<T>): Promise<T | undefined> {
    const { simulation } = this;
    const endMs = simulation.world.nowMs + PATIENCE_MS;
    let result: T | undefined;
    const attempt = async (): Promise<string | undefined> => {
      try {
        result = await this.dice.pick(simulation.members).ask(request);
        return undefined;
      } catch (error) {
        if (error instanceof StoreError) return `${error.code}: ${error.message}`;
        throw error;
      }
    };
    simulation.tally.judged('space', 1);
    while (simulation.violations.length === 0) {
      const failure = await simulation.found(attempt());
      if (failure === undefined) break;
      simulation.say('client', `${what} fails with ${failure}`);
      if (simulation.world.nowMs > endMs)
        simulation.violated('space', `${this.type}: for ${PATIENCE_MS} ms, ${what} has failed with ${failure}`);
      await simulation.until(RETRY_MS, () => false);
    }
    return result;
  }
}
