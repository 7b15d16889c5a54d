import { epoch, type NodeId, type ObjectKey, objectKey } from '../../../src/core/ids.ts';
import type { KeyBounds } from '../../../src/core/key-range.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { ListedEntry, ListKeysRequest, ListKeysResult } from '../../../src/replication/coordinator/api.ts';
import type { Answer, Siblings, WriteEvent } from '../history.ts';
import { isHealthy } from '../planning/bad-node-plan.ts';
import { bucketName, firstSegmentOf, keyName, keyNumberOf } from '../planning/key-names.ts';
import type { Operation } from '../planning/plan.ts';
import type { Simulation } from '../simulation.ts';
import { roll } from '../world/chance.ts';
import type { Machine } from '../world/machine.ts';

/** A client that goes through the keys of the bucket, each page from the next node. */
export interface Listing {
  readonly operation: Operation;
  readonly bounds: KeyBounds;
  readonly limit: number;
  readonly reverse: boolean;
  readonly order: 'key' | 'partition';
  readonly beganMs: number;
  /** The values that all owners had on their disks when it began. */
  readonly held: readonly WriteEvent[];
  readonly pages: ListedPage[];
  /** It came to the end, every page with the keys of all partitions. */
  isWhole: boolean;
}

export interface ListedPage {
  readonly node: NodeId;
  /** Of the node's process. */
  readonly life: number;
  keys: readonly string[] | undefined;
  completedMs: number | undefined;
}

/** What of an entry a read of one owner would have answered. */
type Opened = (
  key: ObjectKey,
  found: NonNullable<ListedEntry['found']>,
) => Pick<Extract<Answer, { kind: 'read' }>, 'context'> & { readonly siblings: Siblings };

/** The numbers of the reads that listings stand for. */
const FIRST_READ = 2_000_000;

/** What an operation with the level `quorum` lists. Others draw that. */
const ALL_VALUES = { bounds: {}, limit: 60, reverse: false, order: 'key', values: true, r: 'quorum' } as const;

export class Listings {
  readonly all: Listing[] = [];
  private readId = FIRST_READ;

  constructor(
    private readonly simulation: Simulation,
    private readonly opened: Opened,
  ) {}

  get bucket(): string {
    return bucketName(this.simulation.plan, 'b');
  }

  async run(operation: Operation): Promise<void> {
    const { spells = [] } = this.simulation.plan;
    const { bounds, limit, reverse, order, values, r } =
      operation.level === 'quorum' ? ALL_VALUES : this.draw(operation.id);
    const beganMs = this.simulation.world.nowMs;
    const listing: Listing = {
      operation,
      bounds,
      limit,
      reverse,
      order,
      beganMs,
      held: this.held(),
      pages: [],
      isWhole: false,
    };
    this.all.push(listing);
    let cursor: string | undefined;
    let isComplete = true;
    do {
      const machines = this.simulation.machines.filter(({ index }) =>
        isHealthy(spells, index, this.simulation.sinceReadyMs),
      );
      const machine = machines[(operation.node + listing.pages.length) % machines.length];
      const request = {
        bucket: this.bucket,
        ...bounds,
        cursor,
        limit,
        reverse,
        // As SCAN does, which makes it valid during an upgrade too.
        ...(order === 'partition' && { order, partition: 0, partitionCount: this.simulation.plan.shape.partitions }),
        values,
        r,
        timeoutMs: operation.timeoutMs,
      };
      const page = machine && (await this.page(machine, listing, request));
      if (page === undefined) return;
      cursor = page.cursor;
      isComplete &&= page.isComplete;
    } while (cursor !== undefined);
    this.simulation.tally.note(isComplete ? 'a listing was whole' : 'a listing lacked partitions');
    if (isComplete && order === 'partition') this.simulation.tally.note('a listing by partition was whole');
    listing.isWhole = isComplete;
  }

  private async page(
    machine: Machine,
    { pages, operation }: Listing,
    request: ListKeysRequest,
  ): Promise<ListKeysResult | undefined> {
    const { world, tally } = this.simulation;
    const { node } = machine;
    const view = node?.membership.view;
    if (node === undefined || view === undefined) return undefined;
    const page: ListedPage = {
      ...{ node: machine.id, life: machine.lifeNumber },
      ...{ keys: undefined, completedMs: undefined },
    };
    pages.push(page);
    const invokedMs = world.nowMs;
    const isBuilding = node.indexes.of(request.bucket)?.isBuilding;
    tally.note(`a listing had ${isBuilding === undefined ? 'no' : isBuilding ? 'a growing' : 'a complete'} index`);
    try {
      const result = await machine.ask(({ keys }) => keys.list(request));
      page.keys = result.entries.map(({ key }) => key);
      // Where it may have changed meanwhile, only what all nodes have is due.
      const n = node.membership.view === view ? view.state.n : this.simulation.plan.shape.nodes;
      const isOfQuorum = request.r === 'quorum' && result.isComplete && node.membership.view === view;
      const owners = { n, agreeing: isOfQuorum ? Math.floor(n / 2) + 1 : 1 };
      for (const entry of result.entries) this.noteRead(machine, operation, invokedMs, entry, owners);
      return result;
    } catch (error) {
      if (error instanceof StoreError) tally.note(`listing refused: ${error.code}`);
      else this.simulation.violated('crash', `a listing failed in a way that is no answer: ${String(error)}`);
      return undefined;
    } finally {
      page.completedMs = world.nowMs;
    }
  }

  /** What a listing shows under a key is judged as a read of one owner, with which others agree. */
  private noteRead(
    machine: Machine,
    operation: Operation,
    invokedMs: number,
    { key, found }: ListedEntry,
    owners: { readonly n: number; readonly agreeing: number },
  ): void {
    if (found === undefined) return;
    const { history, world } = this.simulation;
    const object = objectKey(this.bucket, key);
    history.begin({
      operation: { ...operation, id: this.readId++, kind: 'get', key: keyNumberOf(key), level: 'one', sloppy: false },
      key: object,
      node: machine.id,
      life: machine.lifeNumber,
      invokedMs,
      sent: undefined,
      isForged: false,
      completedMs: world.nowMs,
      answer: {
        kind: 'read',
        ...this.opened(object, found),
        ...{ required: 1, owners: 1, fallbacks: 0, epoch: epoch(0) },
        ...owners,
      },
    });
  }

  private held(): readonly WriteEvent[] {
    const { simulation } = this;
    const { history, machines, faults } = simulation;
    return [...history.keys()].flatMap((key) => {
      const owners = machines.filter(({ id }) => simulation.owns(id, simulation.partitionOf(key)));
      return history
        .eventsOf(key)
        .filter(({ version }) => version !== undefined)
        .filter(({ partition, dot }) => owners.every((owner) => faults.rotting.holds(owner, partition, key, dot)));
    });
  }

  private draw(
    id: number,
  ): Pick<Listing, 'bounds' | 'limit' | 'reverse' | 'order'> & Pick<ListKeysRequest, 'values' | 'r'> {
    const { plan } = this.simulation;
    const { seed, shape } = plan;
    const key = (name: number): string => keyName(plan, Math.floor(shape.keys * roll(seed, name, id)));
    const isDrawn = (name: number): boolean => roll(seed, name, id) < 0.2;
    const bounds = {
      prefix: isDrawn(64) ? key(65).slice(0, 2) : undefined,
      start: isDrawn(66) ? key(67) : undefined,
      end: isDrawn(68) ? key(69) : undefined,
    };
    const segment = firstSegmentOf(key(65));
    // The first two lie within one partition key. The third begins in one, and may end in another.
    const narrowed = [
      { ...bounds, prefix: segment },
      { start: isDrawn(66) ? key(65) : segment, end: `${segment}${isDrawn(68) ? 'k5' : 'z'}` },
      { start: segment, end: roll(seed, 173, id) < 0.5 ? key(69) : undefined },
    ];
    const order = roll(seed, 2601, id) < 0.3 ? 'partition' : 'key';
    return {
      order,
      r: roll(seed, 2602, id) < 0.6 ? 'quorum' : undefined,
      bounds: (shape.hasPartitionKeys && narrowed[Math.floor(4 * roll(seed, 172, id))]) || bounds,
      limit: 1 + Math.floor(60 * roll(seed, 70, id) ** 2),
      reverse: order === 'key' && roll(seed, 171, id) < 0.4,
      values: roll(seed, 71, id) < 0.5,
    };
  }
}
