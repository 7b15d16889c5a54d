import type { CountLevel, QuorumLevel } from '../../src/core/quorum/quorum-spec.ts';
import type { MetadataLogLimits } from '../../src/membership/raft-storage.ts';
import type { SyncLimits } from '../../src/repair/sync-messages.ts';
import { drawLinearizableOperations, type LinearizableOperation } from './agreed-keys.ts';
import type { BadSpell } from './bad-node-plan.ts';
import { Dice, mix, roll } from './chance.ts';
import { drawWaves, type Wave, withSteadyClocks } from './churn.ts';
import type { CollectionOperation } from './collection-plan.ts';
import { withHosts } from './draw-hosts.ts';
import { withMemberChanges } from './draw-member-changes.ts';
import type { RacingOperation } from './racing-clients.ts';
import { type Asks, drawAsks, drawManners, drawMoment } from './request-parameters.ts';
import type { NetworkWeather } from './simulated-network.ts';
import { type BucketOperation, drawBucketOperations } from './special-buckets.ts';
import { drawTypedOperations, type TypedOperation } from './typed-operations.ts';

/**
 * Everything a run does, drawn from the seed beforehand: arrays, so that a failing run can be made smaller by leaving
 * things out.
 */
export interface Plan {
  readonly seed: number;
  readonly shape: ClusterShape;
  readonly operations: readonly Operation[];
  readonly faults: readonly Fault[];
  /** Requests for buckets that are not like others. Left out: none. */
  readonly bucketOperations?: readonly BucketOperation[];
  /** Requests for counters, sets and maps. Left out: none. */
  readonly typedOperations?: readonly TypedOperation[];
  /** Requests for a bucket that refuses conflicts. Left out: none. */
  readonly agreedOperations?: readonly LinearizableOperation[];
  /** Requests for large Redis collections. Left out: none. */
  readonly collectionOperations?: readonly CollectionOperation[];
  /** Writes and retries that race each other. Left out: none. */
  readonly racingOperations?: readonly RacingOperation[];
  /** The run ends as soon as the owners agree, without probes and without a time of rest. */
  readonly isDense?: true;
  /** When a single node is bad. Clients avoid it, and their requests are timed. */
  readonly spells?: readonly BadSpell[];
  /** Requests for keys that come and go by the thousand. Left out: none. */
  readonly waves?: readonly Wave[];
  /** When the faults end, in ms after the cluster was first ready. */
  readonly healMs: number;
  /**
   * Some connections outlive a split, and deliver what was sent meanwhile. Left out: that is lost, as schedules made by
   * hand expect.
   */
  readonly hasLastingLinks?: boolean;
}

export interface ClusterShape {
  readonly nodes: number;
  /** Further nodes, numbered after the others, which are no members until they are let in. */
  readonly spares?: number;
  readonly zones: number;
  /** Each runs every so manieth node, and can be lost whole. Left out: one runs all. */
  readonly hosts?: number;
  readonly n: number;
  readonly partitions: number;
  /** Of the first partition, by machine, in order. Undefined: as planned. */
  readonly owners?: readonly number[] | undefined;
  readonly durability: 'flush' | 'os';
  readonly keys: number;
  readonly siblings: number;
  /** The size limit of a value; left out: a few kB. */
  readonly valueBytes?: number;
  /** Room for hints at each node; left out: more than a run can fill. */
  readonly hintBytes?: number;
  /** When the metadata log becomes a snapshot; left out: as in production, too late for a short run. */
  readonly metadataLog?: MetadataLogLimits;
  /**
   * How large an answer of anti-entropy may be; left out: as in production, where one answer holds all keys of a short
   * run.
   */
  readonly exchange?: SyncLimits;
  /**
   * Owners find together by hints and read repair alone: for schedules made by hand, as exchanges mend what hints have
   * lost.
   */
  readonly antiEntropy?: false;
  /**
   * What is larger is answered by its dots alone, to who asks for no more; left out: as in production, more than any
   * value here.
   */
  readonly digestBytes?: number;
  /** Of so few writes the nodes remember the keys for each other. */
  readonly dotLogMax?: number;
  /**
   * A process knows the keys of the writes that its log still has from the one before. Left out: not, as schedules made
   * by hand expect.
   */
  readonly remembersWrites?: true;
  /**
   * From which size of an object on the log has only what changes; left out: as in production, more than most objects
   * here.
   */
  readonly splicedBytes?: number;
  /** How often ended actors are looked for; left out: as in production, too seldom for a short run. */
  readonly retirementMs?: number;
  /** So many of the nodes pass for ones of the release before, until they are restarted. Left out: none. */
  readonly upgraded?: number;
  /** Per node: how fast its clock goes, and what it is off by. */
  readonly clocks: readonly { readonly rate: number; readonly offsetMs: number }[];
}

/** A client's request, at a time after the cluster was first ready. `node`, `key` and `client` are numbers from 0. */
export interface Operation extends Asks {
  readonly id: number;
  readonly atMs: number;
  readonly client: number;
  readonly node: number;
  readonly key: number;
  readonly kind: 'get' | 'put' | 'delete' | 'configure' | 'inspect' | 'list';
  readonly level: QuorumLevel;
  readonly owners: CountLevel;
  readonly context: NonNullable<Asks['context']>;
  /** Writes with the same number go together, as a batch. */
  readonly batch?: number;
}

export type Fault =
  | {
      readonly kind: 'crash';
      readonly atMs: number;
      readonly node: number;
      /**
       * `sending`: when next it sends with something unflushed; `granted`: at once, and again when its next start is
       * granted.
       */
      readonly moment: 'now' | 'sending' | 'granted';
      readonly power: boolean;
      readonly silent: boolean;
      readonly forMs: number;
    }
  | {
      /** All machines lose power, as soon as a client has been answered; their disks are slow before that. */
      readonly kind: 'outage';
      readonly atMs: number;
      readonly after: 'read' | 'written';
      readonly slowness: number;
      readonly power: boolean;
      readonly forMs: number;
    }
  | { readonly kind: 'pause'; readonly atMs: number; readonly node: number; readonly forMs: number }
  | {
      /** The process is paused again and again. */
      readonly kind: 'stutter';
      readonly atMs: number;
      readonly node: number;
      readonly stoppedMs: number;
      readonly runningMs: number;
      readonly forMs: number;
    }
  | {
      readonly kind: 'cut';
      readonly atMs: number;
      readonly links: readonly (readonly [from: number, to: number])[];
      readonly forMs: number;
      readonly flapMs: number;
    }
  | {
      /** Messages on these links take so much longer. */
      readonly kind: 'lag';
      readonly atMs: number;
      readonly links: readonly (readonly [from: number, to: number])[];
      readonly delayMs: number;
      readonly forMs: number;
    }
  | { readonly kind: 'weather'; readonly atMs: number; readonly weather: NetworkWeather; readonly forMs: number }
  | { readonly kind: 'reset'; readonly atMs: number; readonly from: number; readonly to: number }
  | {
      readonly kind: 'disk';
      readonly atMs: number;
      readonly node: number;
      readonly slowness: number;
      readonly isFull: boolean;
      readonly readErrors: number;
      readonly forMs: number;
    }
  | { readonly kind: 'clock'; readonly atMs: number; readonly node: number; readonly jumpMs: number }
  | { readonly kind: 'wipe'; readonly atMs: number; readonly node: number }
  /**
   * All nodes of a host end at once, and are started again together: `isEmptied`, with empty folders, if nothing is on
   * theirs alone.
   */
  | {
      readonly kind: 'host';
      readonly atMs: number;
      readonly host: number;
      readonly power: boolean;
      readonly isEmptied: boolean;
      readonly forMs: number;
    }
  /**
   * The disk loses an object, or (`isAltered`) keeps another value in its place, and the process ends and is started
   * again.
   */
  | { readonly kind: 'damage'; readonly atMs: number; readonly node: number; readonly isAltered: boolean }
  /**
   * The disk changes a byte of an object where it lies; `place`, from 0 to below 1, chooses which. The process finds
   * out when it looks.
   */
  | { readonly kind: 'rot'; readonly atMs: number; readonly node: number; readonly place: number }
  /** The process ends, the disk loses an object, chosen like one that rots, and the process is started again. */
  | { readonly kind: 'vanish'; readonly atMs: number; readonly node: number; readonly place: number }
  /**
   * The process ends, and the next one is given a data folder of another cluster of the same name, until it has ended
   * too.
   */
  | { readonly kind: 'foreign'; readonly atMs: number; readonly node: number }
  /**
   * A second process of the node is started elsewhere: on a copy of its data folder as it is then, or on an empty one.
   */
  | { readonly kind: 'double'; readonly atMs: number; readonly node: number; readonly isCopied: boolean }
  /**
   * All processes end, and the metadata group is founded anew from the node's folder; others are lost, if nothing is on
   * them alone.
   */
  | { readonly kind: 'recover'; readonly atMs: number; readonly node: number }
  /** Every partition is to have other owners, drawn by `draw`, and maybe another number of them; `node` proposes it. */
  | {
      readonly kind: 'move';
      readonly atMs: number;
      readonly node: number;
      readonly draw: number;
      readonly n: number | undefined;
    }
  /** The node is down for a while, and an operator has one copy fewer of everything. */
  | { readonly kind: 'fewer'; readonly atMs: number; readonly node: number; readonly forMs: number }
  /** The node is started, with an empty folder unless it waits already, and let in. */
  | { readonly kind: 'join'; readonly atMs: number; readonly node: number }
  | { readonly kind: 'leave'; readonly atMs: number; readonly node: number }
  /** The node is lost for good, if nothing is on its disk alone, and the spare takes its place. */
  | { readonly kind: 'replace'; readonly atMs: number; readonly node: number; readonly by: number }
  | { readonly kind: 'restore'; readonly atMs: number; readonly node: number; readonly liveMs: number };

/** A name for {@link roll} that leaves out the seeds by which mutations are found, and those of `seeds.ts`. */
const MEMBER_CHANGES = 5157;
/** As above. */
const FEWER_COPIES = 17_662;
/** As above. */
const HOSTS = 89_599;
/** As above. */
const BATCHES = 229_007;
/** As above. */
const REQUESTS = 308_117;
/** Listings are numbered apart from requests, whose numbers are also the values that they write. */
const FIRST_LISTING = 500_000;

type Draw = (dice: Dice, shape: ClusterShape, atMs: number) => Fault;

/**
 * Swarm testing (Groce et al. 2012): each run draws which faults exist for it, how many, and how the clients behave.
 */
export function drawPlan(seed: number): Plan {
  const dice = new Dice(seed);
  const drawnShape = drawShape(dice);
  const healMs = dice.whole(4000, 14_000);
  const waves = drawWaves(seed, drawnShape, healMs);
  const shape = {
    ...(waves.length === 0 ? drawnShape : withSteadyClocks(drawnShape)),
    ...drawMetadataLog(seed),
    ...drawExchange(seed),
    ...drawHintBytes(seed),
    ...(roll(seed, 9) < 0.5 ? {} : { digestBytes: 0 }),
    ...(roll(seed, 16) < 0.7 ? {} : { dotLogMax: 2 + Math.floor(40 * roll(seed, 17)) }),
    ...(roll(seed, 18) < 0.8 ? {} : { remembersWrites: true as const }),
    ...drawRetirement(seed),
    ...(roll(seed, 19) < 0.8 ? {} : { upgraded: 1 + Math.floor(5 * roll(seed, 29)) }),
  };
  const typedOperations = drawTypedOperations(seed, shape, healMs);
  const plan = {
    seed,
    shape: typedOperations.length === 0 ? shape : { ...shape, splicedBytes: Math.floor(1000 * roll(seed, 331)) },
    healMs,
    operations: [...inBatches(seed, drawOperations(seed, shape, healMs)), ...drawListings(seed, shape, healMs)],
    faults: [
      ...drawFaults(dice, shape, healMs),
      ...drawRot(seed, shape, healMs),
      ...drawVanishing(seed, shape, healMs),
      ...drawHang(seed, shape, healMs),
      ...drawSlowDisks(seed, shape, healMs),
      ...drawGuests(seed, shape, healMs),
      ...drawRecovery(seed, shape, healMs),
      ...drawMoves(seed, shape, healMs),
    ].sort((a, b) => a.atMs - b.atMs),
    bucketOperations: drawBucketOperations(seed, shape, healMs),
    typedOperations,
    agreedOperations: drawLinearizableOperations(seed, shape, healMs),
    waves,
    hasLastingLinks: true,
  };
  const onHosts = roll(seed, HOSTS) < 0.08 ? withHosts(plan) : plan;
  return roll(seed, MEMBER_CHANGES) < 0.15 ? withMemberChanges(onHosts) : onHosts;
}

/** Mostly few, so that writes meet in them. With many, a run of nine nodes would take minutes. */
const UP_TO_8 = [1, 2, 4, 8];
const UP_TO_1024 = [
  ...[1, 1, 1, 1, 1, 1, 1, 16],
  ...[2, 2, 2, 2, 2, 2, 2, 64],
  ...[4, 4, 4, 4, 4, 4, 4, 256],
  ...[8, 8, 8, 8, 8, 8, 8, 1024],
];

function drawShape(dice: Dice): ClusterShape {
  const nodes = dice.chance(0.6) ? 3 : dice.whole(3, 9);
  const n = dice.chance(0.7) ? 3 : dice.whole(1, Math.min(5, nodes));
  const drift = dice.chance(0.3) ? 0.05 : 0.001;
  const offset = dice.chance(0.3) ? 60_000 : 200;
  return {
    nodes,
    n,
    zones: dice.whole(1, 4),
    partitions: dice.pick(nodes === 3 ? UP_TO_1024 : UP_TO_8),
    durability: dice.chance(0.15) ? 'os' : 'flush',
    // Many keys keep the traces of a loss, which the next write of a key would wipe off; few ones make writers meet.
    keys: dice.pick([1, 2, 3, 5, 10, 30, 100]),
    siblings: dice.pick([2, 4, 32]),
    clocks: Array.from({ length: nodes }, () => ({
      rate: 1 + drift * (2 * dice.next() - 1),
      offsetMs: Math.round(offset * (2 * dice.next() - 1)),
    })),
  };
}

/** Not of the dice that all else is drawn with: a seed remembers what it drew. */
function drawMetadataLog(seed: number): Pick<ClusterShape, 'metadataLog'> {
  const after = roll(seed, 1);
  return after < 0.5
    ? {}
    : {
        metadataLog: { compactAfter: 1 + Math.floor(12 * roll(seed, 2)), entriesBehind: Math.floor(4 * roll(seed, 3)) },
      };
}

function drawExchange(seed: number): Pick<ClusterShape, 'exchange'> {
  if (roll(seed, 5) < 0.3) return {};
  const upTo = (most: number, name: number) => 1 + Math.floor(most * roll(seed, name));
  return { exchange: { keys: upTo(8, 6), bytes: upTo(2000, 7), dots: upTo(40, 8) } };
}

function drawHintBytes(seed: number): Pick<ClusterShape, 'hintBytes'> {
  return roll(seed, 10) < 0.7 ? {} : { hintBytes: 1000 + Math.floor(8000 * roll(seed, 11)) };
}

/** In some runs too seldom to matter. */
function drawRetirement(seed: number): Pick<ClusterShape, 'retirementMs'> {
  return roll(seed, 14) < 0.2 ? {} : { retirementMs: Math.round(100 + 3000 * roll(seed, 15) ** 2) };
}

function drawOperations(seed: number, { nodes, n, keys }: ClusterShape, healMs: number): Operation[] {
  const dice = new Dice(mix(seed, REQUESTS));
  const manners = drawManners(dice);
  const clients = dice.whole(1, 8);
  const count = dice.whole(350, 850);
  const reads = 0.2 + 0.5 * dice.next();
  const deletes = 0.3 * dice.next();
  const metadata = dice.chance(0.5) ? 0.03 : 0;
  const drawn: Omit<Operation, 'id'>[] = [];
  for (let i = 0; i < count; i++) {
    const kind = dice.chance(metadata) ? dice.pick(['configure', 'inspect'] as const) : dataKind(dice, reads, deletes);
    const [isRead, isDelete] = [kind === 'get', kind === 'delete'];
    drawn.push({
      ...drawMoment(dice, manners, drawn, healMs, () => Math.floor(keys * dice.next() ** 1.5)),
      ...{ client: dice.whole(0, clients - 1), node: dice.whole(0, nodes - 1), kind },
      ...{ level: 'quorum', owners: 0, context: 'none' },
      ...drawAsks({ bucket: 'siblings', isRead, isDelete, n, nodes, dice, manners }),
    });
  }
  return drawn.sort((a, b) => a.atMs - b.atMs).map((operation, id) => ({ id, ...operation }));
}

/** In some runs writes are sent in batches: with the first one, from its client to its node. */
function inBatches(seed: number, operations: readonly Operation[]): readonly Operation[] {
  if (roll(seed, BATCHES) > 0.15) return operations;
  let first: Operation | undefined;
  return operations.map((operation) => {
    const { id, kind } = operation;
    if (kind !== 'put' && kind !== 'delete') return operation;
    if (first === undefined || roll(seed, BATCHES, id) < 0.2) first = operation;
    const { atMs, client, node } = first;
    return { ...operation, atMs, client, node, batch: first.id };
  });
}

/** Of a chance of their own: in the other runs all is what it was without them. */
function drawListings(seed: number, { nodes }: ClusterShape, healMs: number): Operation[] {
  if (roll(seed, 60) > 0.3) return [];
  return Array.from({ length: 1 + Math.floor(20 * roll(seed, 61)) }, (_, i) => ({
    ...{ id: FIRST_LISTING + i, atMs: roll(seed, 62, i) * healMs, client: 0, key: 0, kind: 'list' },
    ...{ node: Math.floor(nodes * roll(seed, 63, i)), level: 'one', owners: 0, context: 'none' },
    timeoutMs: roll(seed, 72, i) < 0.1 ? 20 : 2000,
  }));
}

function dataKind(dice: Dice, reads: number, deletes: number): 'get' | 'put' | 'delete' {
  if (dice.chance(reads)) return 'get';
  return dice.chance(deletes) ? 'delete' : 'put';
}

function drawFaults(dice: Dice, shape: ClusterShape, healMs: number): Fault[] {
  if (dice.chance(0.03)) return [];
  const kinds = Object.values(DRAWS).filter(() => dice.chance(0.45));
  const drawn: readonly Draw[] = kinds.length === 0 ? [DRAWS.crash] : kinds;
  const count = dice.whole(2, 9);
  return Array.from({ length: count }, () => dice.pick(drawn)(dice, shape, dice.next() * healMs * 0.9));
}

/** Of a chance of its own: other faults are what they were. */
function drawRot(seed: number, { nodes }: ClusterShape, healMs: number): Fault[] {
  if (roll(seed, 20) > 0.2) return [];
  return Array.from({ length: 1 + Math.floor(5 * roll(seed, 21)) }, (_, i) => ({
    kind: 'rot',
    atMs: roll(seed, 22, i) * healMs * 0.9,
    node: Math.floor(nodes * roll(seed, 23, i)),
    place: roll(seed, 24, i),
  }));
}

function drawVanishing(seed: number, { nodes }: ClusterShape, healMs: number): Fault[] {
  if (roll(seed, 25) > 0.15) return [];
  const atMs = roll(seed, 26) * healMs * 0.9;
  return [{ kind: 'vanish', atMs, node: Math.floor(nodes * roll(seed, 27)), place: roll(seed, 28) }];
}

/** A disk that takes seconds for a flush: the others have to do without it. Of a chance of its own, too. */
function drawHang(seed: number, { nodes }: ClusterShape, healMs: number): Fault[] {
  if (roll(seed, 30) > 0.2) return [];
  const atMs = roll(seed, 31) * healMs * 0.6;
  const node = Math.floor(nodes * roll(seed, 32));
  return [
    { kind: 'disk', atMs, node, slowness: 2500, isFull: false, readErrors: 0, forMs: 2000 + 6000 * roll(seed, 33) },
  ];
}

/** As on most real machines, a flush takes longer than a message: what is not on disk yet is asked for. */
function drawSlowDisks(seed: number, { nodes }: ClusterShape, healMs: number): Fault[] {
  if (roll(seed, 43) > 0.6) return [];
  const slowness = 2 + 8 * roll(seed, 44) ** 2;
  return Array.from({ length: nodes }, (_, node) => ({
    kind: 'disk',
    atMs: 0,
    node,
    ...{ slowness, isFull: false, readErrors: 0, forMs: healMs },
  }));
}

/** Processes that somebody starts by mistake. */
function drawGuests(seed: number, { nodes }: ClusterShape, healMs: number): Fault[] {
  const atMs = roll(seed, 36) * healMs * 0.9;
  const node = Math.floor(nodes * roll(seed, 37));
  const which = roll(seed, 35);
  if (which < 0.07) return [{ kind: 'foreign', atMs, node }];
  return which < 0.17 ? [{ kind: 'double', atMs, node, isCopied: roll(seed, 38) < 0.5 }] : [];
}

function drawRecovery(seed: number, { nodes }: ClusterShape, healMs: number): Fault[] {
  if (roll(seed, 40) > 0.07) return [];
  return [
    { kind: 'recover', atMs: roll(seed, 41) * healMs * 0.8, node: Math.floor(Math.min(5, nodes) * roll(seed, 42)) },
  ];
}

function drawMoves(seed: number, { nodes, n }: ClusterShape, healMs: number): Fault[] {
  if (roll(seed, FEWER_COPIES) < 0.03) {
    const node = Math.floor(nodes * roll(seed, FEWER_COPIES, 1));
    return [{ kind: 'fewer', atMs: 0.6 * healMs * roll(seed, FEWER_COPIES, 2), node, forMs: healMs }];
  }
  if (nodes === n || roll(seed, 50) > 0.6) return [];
  return Array.from({ length: 1 + Math.floor(4 * roll(seed, 51)) }, (_, i) => ({
    kind: 'move',
    atMs: roll(seed, 52, i) * healMs,
    node: Math.floor(nodes * roll(seed, 53, i)),
    draw: Math.floor(1000 * roll(seed, 54, i)),
    n: roll(seed, 55, i) < 0.6 ? undefined : 2 + Math.floor(4 * roll(seed, 56, i)),
  }));
}

const aNode = (dice: Dice, shape: ClusterShape): number => dice.whole(0, shape.nodes - 1);
const aWhile = (dice: Dice): number => Math.round(dice.skewed(50, 6000));

const DRAWS = {
  crash: (dice, shape, atMs) => ({
    kind: 'crash',
    atMs,
    node: aNode(dice, shape),
    moment: dice.pick(['now', 'now', 'sending', 'granted'] as const),
    // Without a flush before the answer a power cut may lose what was acknowledged: that is what the setting says.
    power: shape.durability === 'flush' && dice.chance(0.7),
    silent: dice.chance(0.3),
    forMs: aWhile(dice),
  }),
  outage: (dice, shape, atMs) => ({
    kind: 'outage',
    atMs,
    after: dice.pick(['read', 'written'] as const),
    slowness: dice.skewed(1, 300),
    power: shape.durability === 'flush',
    forMs: Math.round(dice.skewed(20, 2000)),
  }),
  pause: (dice, shape, atMs) => ({ kind: 'pause', atMs, node: aNode(dice, shape), forMs: aWhile(dice) }),
  cut: (dice, shape, atMs) => ({
    kind: 'cut',
    atMs,
    links: drawCut(dice, shape.nodes),
    forMs: aWhile(dice),
    flapMs: dice.chance(0.2) ? dice.whole(20, 600) : 0,
  }),
  weather: (dice, _shape, atMs) => ({
    kind: 'weather',
    atMs,
    forMs: aWhile(dice),
    weather: {
      latencyMs: dice.skewed(0.2, 40),
      jitterMs: dice.skewed(0.5, 200),
      loss: dice.chance(0.5) ? dice.skewed(0, 0.3) : 0,
      corruption: dice.chance(0.3) ? dice.skewed(0, 0.05) : 0,
    },
  }),
  reset: (dice, shape, atMs) => ({ kind: 'reset', atMs, from: aNode(dice, shape), to: aNode(dice, shape) }),
  disk: (dice, shape, atMs) => ({
    kind: 'disk',
    atMs,
    node: aNode(dice, shape),
    slowness: dice.skewed(1, 400),
    isFull: dice.chance(0.15),
    readErrors: dice.chance(0.4) ? dice.skewed(0.01, 0.5) : 0,
    forMs: aWhile(dice),
  }),
  clock: (dice, shape, atMs) => ({
    kind: 'clock',
    atMs,
    node: aNode(dice, shape),
    jumpMs: Math.round((dice.next() - 0.5) * 7_200_000),
  }),
  wipe: (dice, shape, atMs) => ({ kind: 'wipe', atMs, node: aNode(dice, shape) }),
  restore: (dice, shape, atMs) => ({ kind: 'restore', atMs, node: aNode(dice, shape), liveMs: aWhile(dice) }),
} satisfies Record<
  Exclude<
    Fault['kind'],
    | 'host'
    | 'lag'
    | 'stutter'
    | 'damage'
    | 'rot'
    | 'vanish'
    | 'foreign'
    | 'double'
    | 'recover'
    | 'move'
    | 'fewer'
    | 'join'
    | 'leave'
    | 'replace'
  >,
  Draw
>;

/** Halves, one node alone, a bridge between two groups, or one way only. */
function drawCut(dice: Dice, nodes: number): [number, number][] {
  const side = Array.from({ length: nodes }, () => dice.chance(0.5));
  const lonely = dice.whole(0, nodes - 1);
  const bridge = dice.chance(0.25) ? dice.whole(0, nodes - 1) : -1;
  const oneWay = dice.chance(0.35);
  const alone = dice.chance(0.4);
  const isLeft = (node: number): boolean => (alone ? node === lonely : (side[node] ?? false));
  const links: [number, number][] = [];
  for (let from = 0; from < nodes; from++) {
    for (let to = 0; to < nodes; to++) {
      if (from === to || from === bridge || to === bridge) continue;
      if (isLeft(from) && !isLeft(to)) links.push([from, to]);
      if (!oneWay && !isLeft(from) && isLeft(to)) links.push([from, to]);
    }
  }
  return links;
}
