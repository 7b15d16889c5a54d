import { formatDot } from '../../../src/core/causality/dot.ts';
import type { FeedStep } from '../../../src/features/feeds/change-feed.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import { bucketName } from '../planning/key-names.ts';
import type { Simulation } from '../simulation.ts';
import { roll } from '../world/chance.ts';
import { LABEL } from '../world/world.ts';

/** Names for {@link roll}: in the other runs all is what it was without readers. */
const FOLLOWED = 902_113;
const LEAVES = 902_114;
const PREFIX = 902_115;
/** All but the last lie within one partition key. */
const PREFIXES = ['g/', 'g/', 'g0/', 'g/sub/', '/', 'g'];
const RETRY_MS = 200;
const LOOK_MS = 500;

/** Clients that follow the changes of the bucket, and go on at other nodes with their cursor. */
export class FeedReaders {
  readonly readers: readonly FeedReader[];

  constructor(simulation: Simulation) {
    const { seed, feedReaders } = simulation.plan;
    const count = feedReaders ?? (roll(seed, FOLLOWED) < 0.2 ? 2 : 0);
    this.readers = Array.from({ length: count }, (_, index) => new FeedReader(simulation, index));
  }

  begin(): void {
    for (const reader of this.readers) reader.connect();
  }

  end(): void {
    for (const reader of this.readers) reader.isOver = true;
  }
}

interface Held {
  readonly part: number;
  /** The dots of its values, without those that expire. */
  readonly values: string;
}

export class FeedReader {
  isOver = false;
  readonly prefix: string | undefined;
  readonly held = new Map<string, Held>();
  /** The keys that have come since the part began to come anew. */
  private readonly anew = new Map<number, Set<string>>();
  private cursor = 'beginning';
  private connections = 0;
  private steps = 0;

  constructor(
    private readonly simulation: Simulation,
    private readonly index: number,
  ) {
    const { seed, shape } = simulation.plan;
    if (shape.hasPartitionKeys && index > 0) this.prefix = PREFIXES[Math.floor(PREFIXES.length * roll(seed, PREFIX))];
  }

  connect(): void {
    const { machines, world } = this.simulation;
    const connection = ++this.connections;
    const machine = machines[(this.index + connection) % machines.length];
    const node = machine?.node;
    if (this.isOver) return;
    if (machine === undefined || node?.membership.view === undefined) {
      world.schedule(RETRY_MS, LABEL.operation, () => this.connect());
      return;
    }
    const request = { bucket: bucketName(this.simulation.plan, 'b'), prefix: this.prefix, since: this.cursor };
    const isCurrent = (): boolean => connection === this.connections && !this.isOver;
    const reconnect = (): void => {
      if (isCurrent()) this.connect();
    };
    const watch = (): void => {
      if (!isCurrent()) return;
      if (machine.node !== node) this.connect();
      else world.schedule(LOOK_MS, LABEL.operation, watch);
    };
    const goOn = (after: FeedStep | undefined): void => {
      if (machine.node !== node) return;
      machine
        .ask(async ({ api }) => (after === undefined ? api.feeds.begin(request) : api.feeds.next(request, after)))
        .then(
          (step) => {
            if (!isCurrent()) return;
            this.take(step);
            if (roll(this.simulation.plan.seed, LEAVES + this.index, ++this.steps) < 0.1) this.connect();
            else goOn(step);
          },
          (error: unknown) => {
            if (!(error instanceof StoreError)) this.simulation.violated('crash', `a feed failed: ${String(error)}`);
            world.schedule(RETRY_MS, LABEL.operation, reconnect);
          },
        );
    };
    watch();
    goOn(undefined);
  }

  private take({ events, cursor }: FeedStep): void {
    for (const event of events) {
      const { partition } = event;
      if (event.kind === 'reset') this.anew.set(partition, new Set());
      else if (event.kind === 'complete') {
        const come = this.anew.get(partition);
        for (const [key, { part }] of this.held) if (part === partition && !come?.has(key)) this.held.delete(key);
        this.anew.delete(partition);
      } else {
        const { key, found } = event.entry;
        this.anew.get(partition)?.add(key);
        this.held.set(key, { part: partition, values: valuesIn(found?.siblings ?? []) });
        this.simulation.tally.note('a reader of changes was told of one');
      }
    }
    this.cursor = cursor;
  }
}

type Shown = readonly { readonly dot: Parameters<typeof formatDot>[0]; readonly expiresMs?: number | undefined }[];

export function valuesIn(siblings: Shown): string {
  const lasting = siblings.filter(({ expiresMs }) => expiresMs === undefined);
  return lasting
    .map(({ dot }) => formatDot(dot))
    .toSorted()
    .join(' ');
}
