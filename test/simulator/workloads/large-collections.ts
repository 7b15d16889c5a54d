import { formatDot } from '../../../src/core/causality/dot.ts';
import { hasDot } from '../../../src/core/causality/dot-set.ts';
import { bucketOf, type ObjectKey } from '../../../src/core/ids.ts';
import { DELETE } from '../../../src/core/key-change.ts';
import { isPageKey, ownerKeyOf, pageKeyOf } from '../../../src/core/pages/page-keys.ts';
import { pagedHeadIn } from '../../../src/core/versions/version.ts';
import { wholeValue } from '../../../src/features/collections/pages/whole-value.ts';
import { referencesOfHead } from '../../../src/features/collections/tree/page-format.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { SiblingView } from '../../../src/replication/coordinator/api.ts';
import { decodeReplies, repliesFromShortReply } from '../../../src/server/redis/keys/update-replies.ts';
import { encodeReply } from '../../../src/server/redis/protocol/reply.ts';
import { type RedisCommand, redisUpdate, VALUE_BYTES_MAX } from '../../support/redis-updates.ts';
import type { WriteEvent } from '../history.ts';
import type { CollectionOperation, CollectionType } from '../planning/collection-plan.ts';
import type { Simulation } from '../simulation.ts';
import type { Minted } from '../world/observed-store.ts';
import { LABEL } from '../world/world.ts';
import { sendAlone } from './sending.ts';
import type { Workload } from './workload.ts';

export const COLLECTIONS_BUCKET = 'collections';
const SETUP_MS = 2000;
const PATIENT_MS = 3000;
const FIRST_FINAL_ID = 1_000_000;
/** Lengths, and a label, a hash or a score. */
const ENTRY_BYTES_MAX = 16;
const HEAD_BYTES_MAX = 4096;

/**
 * Each write but a delete adds a small *mark* that no write removes. An `add` brings large members with its mark, and a
 * `remove` takes away those of `add`s that are known to be applied. So the marks in a collection decide all its other
 * members, and checking needs no search for an order. Times are the numbers of the clients' calls and responses.
 */
export interface CollectionWrite {
  readonly operation: CollectionOperation;
  /** The `add`s whose members it removes. */
  readonly targets: readonly CollectionWrite[];
  readonly calledAt: number;
  /** When it was acknowledged, or its mark was first shown. */
  appliedBy: number;
  isRejected: boolean;
}

export interface CollectionRead {
  readonly operation: CollectionOperation;
  readonly calledAt: number;
  readonly returnedAt: number;
  /** See {@link membersOf}. */
  readonly members: readonly string[];
}

/** A name, and a value that depends on it. */
type Member = readonly [name: string, value: string];

const markOf = ({ id }: CollectionOperation): Member => [`mark ${id}`, String(id)];

/** The names begin with scattered numbers, so that a write touches several leaves. */
function contentOf({ id, kind, type, count, memberBytes }: CollectionOperation): readonly Member[] {
  return Array.from({ length: kind === 'add' ? count : 0 }, (_, index): Member => {
    const name = `${(7919 * (8 * id + index)) % 1000} of ${id}/${index} `;
    const padded = name.padEnd(memberBytes, name);
    return type === 'hash' ? [name, padded] : [padded, String(id % 7)];
  });
}

const textOf = (type: CollectionType, [name, value]: Member): string =>
  type === 'hash' || type === 'zset' ? `${name}=${value}` : name;

/** What the write leaves in its collection: the mark first. */
export function membersOf({ operation }: CollectionWrite): readonly [mark: string, ...content: string[]] {
  const { type } = operation;
  return [textOf(type, markOf(operation)), ...contentOf(operation).map((member) => textOf(type, member))];
}

/** What the members take in trees: a sorted set has two. */
export const liveBytesOf = (type: CollectionType, members: readonly string[]): number =>
  (type === 'zset' ? 2 : 1) * members.reduce((sum, member) => sum + member.length + ENTRY_BYTES_MAX, 0);

export function membersIn(json: Uint8Array): readonly string[] {
  const parsed = JSON.parse(Buffer.from(json).toString()) as string[] | Record<string, unknown>;
  return Array.isArray(parsed) ? parsed : Object.entries(parsed).map(([name, value]) => `${name}=${value}`);
}

export function additionOf(type: CollectionType, added: readonly Member[]): RedisCommand {
  if (type === 'hash') return ['HSET', ...added.flat()];
  if (type === 'zset') return ['ZADD', ...added.flatMap(([name, score]) => [score, name])];
  return [type === 'list' ? 'RPUSH' : 'SADD', ...added.map(([name]) => name)];
}

const REMOVAL = { list: ['LREM', '1'], hash: ['HDEL'], set: ['SREM'], zset: ['ZREM'] } as const;

function commandsOf({ operation, targets }: CollectionWrite): readonly RedisCommand[] {
  const { type } = operation;
  const removed = targets.flatMap((target) => contentOf(target.operation));
  const removals = removed.map(([name]): RedisCommand => [...REMOVAL[type], name]);
  return [additionOf(type, [markOf(operation), ...contentOf(operation)]), ...removals];
}

/** The clients of large Redis collections. `checkers/collections.ts` judges what they see. */
export class LargeCollections implements Workload {
  readonly owns = isOfCollection;
  /** Heads and pages. */
  readonly events: WriteEvent[] = [];
  readonly writes: CollectionWrite[] = [];
  readonly reads: CollectionRead[] = [];
  /** Those that no head has had as a root yet. */
  private readonly newPages = new Map<ObjectKey, WriteEvent>();
  private moment = 0;
  private nextFinalId = FIRST_FINAL_ID;
  private hasBucket = false;

  constructor(
    private readonly simulation: Simulation,
    private readonly operations: readonly CollectionOperation[],
  ) {}

  /** The keys that are in use. */
  get types(): readonly CollectionType[] {
    return this.hasBucket ? [...new Set(this.operations.map(({ type }) => type))] : [];
  }

  begin(): void {
    if (this.operations.length === 0) return;
    const { world, tally, plan } = this.simulation;
    const quota = plan.collectionQuota === undefined ? {} : { quotaBytes: plan.collectionQuota };
    const api = this.simulation.machine(0).node?.api;
    api?.putBucket(COLLECTIONS_BUCKET, { conflict: 'refuse', ...quota }, SETUP_MS).then(
      () => {
        this.hasBucket = true;
        for (const operation of this.operations)
          world.schedule(operation.atMs, LABEL.operation, () => void this.run(operation));
      },
      () => tally.note('a bucket could not begin to refuse conflicts'),
    );
  }

  minted(event: Minted): void {
    const { world, tally } = this.simulation;
    const { key, version } = event;
    const timed = { ...event, atMs: world.nowMs, name: formatDot(event.dot), operation: undefined };
    this.events.push(timed);
    if (isPageKey(key)) tally.note(version === undefined ? 'a page was deleted' : 'a page was stored');
    if (version === undefined) return;
    if (isPageKey(key)) this.newPages.set(key, timed);
    else this.checkNewRoots(key, version);
  }

  /**
   * Rule pages-before-head. The fault injector spares the last copy of a page, so no read would show that it had too
   * few.
   */
  private checkNewRoots(key: ObjectKey, version: Uint8Array): void {
    const { machines, tally } = this.simulation;
    const head = pagedHeadIn(version);
    if (head === undefined) return;
    for (const { name } of referencesOfHead(head)) {
      const page = this.newPages.get(pageKeyOf(key, name));
      if (page === undefined) continue;
      this.newPages.delete(page.key);
      const holders = machines.filter(
        ({ store, lostMs, isDisplaced }) =>
          store === undefined ||
          isDisplaced ||
          lostMs >= page.atMs ||
          hasDot(store.causalClock(page.partition), page.dot),
      );
      tally.judged('pages', 1);
      if (holders.length <= this.fewestOwnersOf(page) / 2)
        this.simulation.violated(
          'pages',
          `a head refers to page ${name}, which only ${holders.map(({ id }) => id)} has`,
        );
    }
  }

  /** Nodes may disagree while `n` changes. */
  private fewestOwnersOf({ partition }: WriteEvent): number {
    const views = this.simulation.machines.flatMap(({ node }) => node?.membership.view ?? []);
    return Math.min(...views.map((view) => view.servingOwnersOf(partition).length));
  }

  /** Reads each collection at every member. Returns the first failure. */
  async readAll(): Promise<string | undefined> {
    const { members } = this.simulation;
    const reads = members.flatMap(({ index }) => this.types.map((type) => this.runFinal('read', type, index)));
    return (await Promise.all(reads)).find((failure) => failure !== undefined);
  }

  /** Deletes each collection, or removes all but its marks, so that it needs no pages. Returns the first failure. */
  async shrink(types: readonly CollectionType[]): Promise<string | undefined> {
    const { members, plan } = this.simulation;
    const node = members[0]?.index ?? 0;
    const ends = types.map((type, at) => this.runFinal((plan.seed + at) % 2 ? 'remove' : 'delete', type, node));
    return (await Promise.all(ends)).find((failure) => failure !== undefined);
  }

  private runFinal(kind: CollectionOperation['kind'], type: CollectionType, node: number): Promise<string | undefined> {
    const id = this.nextFinalId++;
    const atMs = this.simulation.sinceReadyMs;
    return this.run({ id, atMs, node, type, kind, count: FIRST_FINAL_ID, memberBytes: 0, timeoutMs: PATIENT_MS });
  }

  /** Returns why it has failed. */
  private async run(operation: CollectionOperation): Promise<string | undefined> {
    const { simulation } = this;
    const machine = simulation.machine(operation.node);
    const name = `#${operation.id} (${operation.kind} of the ${operation.type})`;
    if (machine.node?.membership.view === undefined) return `${name}: ${machine.id} does not serve`;
    simulation.say(machine.id, `is asked for ${name}`);
    try {
      await (operation.kind === 'read' ? this.read(operation) : this.write(operation));
      simulation.say(machine.id, `has done ${name}`);
      return undefined;
    } catch (error) {
      if (error instanceof StoreError) simulation.tally.note(`a request for a collection ended with ${error.code}`);
      else simulation.violated('crash', `a request failed in a way that is no answer: ${String(error)}`);
      simulation.say(machine.id, `fails ${name}: ${String(error)}`);
      return `${name} at ${machine.id}: ${String(error)}`;
    }
  }

  private async read(operation: CollectionOperation): Promise<void> {
    const { type } = operation;
    const calledAt = this.moment++;
    const found = await this.valueFor(operation);
    const members = found === undefined ? [] : membersIn(found.value);
    const returnedAt = this.moment++;
    this.reads.push({ operation, calledAt, returnedAt, members });
    for (const write of this.writesOf(type))
      if (write.appliedBy > returnedAt && members.includes(textOf(type, markOf(write.operation))))
        write.appliedBy = returnedAt;
    this.simulation.tally.note('a collection was read');
  }

  private async valueFor({ node, type, timeoutMs, forMs }: CollectionOperation): Promise<SiblingView | undefined> {
    const { simulation } = this;
    const machine = simulation.machine(node);
    const { lifeNumber } = machine;
    const request = { bucket: COLLECTIONS_BUCKET, key: type, timeoutMs, paged: forMs !== undefined };
    const [found] = (await machine.ask(({ keys }) => keys.get(request))).siblings;
    if (found?.pages === undefined) return found;
    const { pages } = found;
    const release = pages.hold(found.value);
    await new Promise<void>((resolve) => simulation.later(forMs, resolve));
    if (machine.lifeNumber !== lifeNumber || machine.node === undefined)
      throw new StoreError('not-ready', 'the connection has ended with its process');
    const whole = await machine.ask(() => wholeValue(found, pages, VALUE_BYTES_MAX).finally(release));
    simulation.tally.note('a collection was read slowly');
    return whole;
  }

  private async write(operation: CollectionOperation): Promise<void> {
    const { node, kind, type, timeoutMs } = operation;
    const targets = kind === 'remove' ? this.targetsOf(operation) : [];
    const write = { operation, targets, calledAt: this.moment++, appliedBy: Infinity, isRejected: false };
    this.writes.push(write);
    const commands = kind === 'delete' ? [] : commandsOf(write);
    const change = kind === 'delete' ? DELETE : redisUpdate(commands);
    const request = { bucket: COLLECTIONS_BUCKET, key: type, change, context: undefined, returnValue: false };
    try {
      const { updated } = await sendAlone(this.simulation.machine(node), request, timeoutMs);
      write.appliedBy = Math.min(write.appliedBy, this.moment++);
      this.simulation.tally.note('a collection was changed');
      if (updated === undefined) return;
      const { reply, shortReply } = updated;
      const replies = reply === undefined ? repliesFromShortReply(shortReply, commands.length) : decodeReplies(reply);
      const texts = replies.map((one) => encodeReply(one, 2).trim());
      // A retry within the cluster may know only that the write was applied.
      if (reply !== undefined || texts[0]?.startsWith(':')) this.checkReplies(write, texts);
    } catch (error) {
      if (error instanceof StoreError && error.code === 'quota-exceeded') this.checkQuota(write);
      write.isRejected = error instanceof StoreError && error.details.outcome === 'not_applied';
      throw error;
    }
  }

  /** Garbage counts for no quota. An owner may have missed removals, so these are not subtracted. */
  private checkQuota({ operation }: CollectionWrite): void {
    const { plan, tally } = this.simulation;
    const bytesMax = this.writes
      .filter(({ isRejected }) => !isRejected)
      .reduce((sum, one) => sum + liveBytesOf(one.operation.type, membersOf(one)), this.types.length * HEAD_BYTES_MAX);
    tally.judged('space', 1);
    if (operation.kind === 'delete' || bytesMax < (plan.collectionQuota ?? Infinity))
      this.simulation.violated('space', `#${operation.id} has exceeded the quota with at most ${bytesMax} live bytes`);
  }

  /** The members of an `add` are removed by one write at most, unless that is known to have failed or is the last. */
  private targetsOf({ id, type, count }: CollectionOperation): readonly CollectionWrite[] {
    const writes = this.writesOf(type);
    const removers = writes.filter((one) => (id >= FIRST_FINAL_ID ? one.appliedBy < Infinity : !one.isRejected));
    const taken = new Set(removers.flatMap(({ targets }) => targets));
    const known = writes.filter((one) => one.operation.kind === 'add' && one.appliedBy < Infinity && !taken.has(one));
    return (id % 2 === 0 ? known : known.reverse()).slice(0, count);
  }

  /** All members that a write adds are new, and all that it removes are there, unless the key was deleted. */
  private checkReplies(write: CollectionWrite, [first = '', ...removals]: readonly string[]): void {
    const { id, type } = write.operation;
    const added = membersOf(write).length;
    const mayBeGone = this.writesOf(type).some(({ operation }) => operation.kind === 'delete');
    const isRight =
      (type === 'list' ? Number(first.slice(1)) >= added : first === `:${added}`) &&
      removals.every((reply) => reply === ':1' || (mayBeGone && reply === ':0'));
    this.simulation.tally.judged('collections', 1);
    if (!isRight)
      this.simulation.violated('collections', `${type}: #${id} got the replies ${[first, ...removals].join(' ')}`);
  }

  writesOf(type: CollectionType): readonly CollectionWrite[] {
    return this.writes.filter(({ operation }) => operation.type === type);
  }
}

/** A head or a page. */
const isOfCollection = (key: ObjectKey): boolean => bucketOf(ownerKeyOf(key)) === COLLECTIONS_BUCKET;
