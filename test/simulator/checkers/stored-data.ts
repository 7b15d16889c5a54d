import { type Container, decodeContainer, dotsOf, EMPTY_CONTAINER } from '../../../src/core/causality/container.ts';
import { formatDot } from '../../../src/core/causality/dot.ts';
import {
  type DotSet,
  dotSetOf,
  EMPTY_DOTS,
  equalDotSets,
  hasDot,
  isSubset,
  subtract,
} from '../../../src/core/causality/dot-set.ts';
import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import type { NodeId, ObjectKey, Partition } from '../../../src/core/ids.ts';
import { headOf } from '../../../src/core/versions/version.ts';
import { CONTENT_CORRUPT, CONTENT_DIFFERS } from '../../../src/replication/repair/anti-entropy/content-checks.ts';
import { CONTENT_MISMATCH, COUNTS_CORRECTED } from '../../../src/replication/repair/anti-entropy/content-scan.ts';
import { dotName } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { isRacing } from '../workloads/racing-clients.ts';
import type { Machine } from '../world/machine.ts';

export interface OwnedContainer {
  readonly machine: Machine;
  readonly partition: Partition;
  readonly causalClock: DotSet;
  /** Stripped, as on disk. */
  readonly stored: Container;
}

/** A key at each of its owners that runs. */
export function ownedContainers(simulation: Simulation, key: ObjectKey): readonly OwnedContainer[] {
  const partition = simulation.partitionOf(key);
  const owners = simulation.clusterState?.ownership[partition]?.owners ?? [];
  const numbers = new Map(simulation.clusterState?.members.map(({ id, number }) => [id, number]));
  return simulation.machines.flatMap((machine) => {
    const { store } = machine;
    const number = numbers.get(machine.id);
    if (store === undefined || machine.isLost || number === undefined || !owners.includes(number)) return [];
    const bytes = store.read(partition, key);
    const stored = bytes === undefined ? EMPTY_CONTAINER : decodeContainer(bytes);
    return [{ machine, partition, causalClock: store.causalClock(partition), stored }];
  });
}

/** What is kept of a key for owners that are away, by nodes that run. */
export function keptContainers(simulation: Simulation, key: ObjectKey): readonly Container[] {
  return simulation.machines.flatMap(({ node, isLost }) =>
    node === undefined || isLost ? [] : node.hints.hintsOf(key).map(({ container }) => container),
  );
}

/**
 * Rule clock-matches-data: a dot in a clock means that its effect is incorporated; objects and clock are atomic on
 * disk.
 *
 * At every owner, for every write event of the key whose dot the clock has: the sibling is there, or something rightly
 * covers it; and nothing is there that the event covers (rule no-resurrection). And the clock has the dots of all that
 * is stored. A write that was lost with its actor has no effect to be incorporated (rule agreed-retirement).
 */
export function checkClocks(simulation: Simulation): void {
  const { history } = simulation;
  for (const key of history.keys()) {
    const coverable = history.coverableSince(key);
    for (const { machine, causalClock, stored } of ownedContainers(simulation, key)) {
      simulation.tally.judged('clocks');
      const present = dotsOf(stored);
      for (const event of history.eventsOf(key)) {
        const { dot, version } = event;
        if (history.isLost(event)) continue;
        if (version === undefined || !hasDot(causalClock, dot) || hasDot(present, dot) || coverable.has(formatDot(dot)))
          continue;
        simulation.violated(
          'clocks',
          `${machine.id} ${key}: the clock has ${formatDot(dot)}, but its sibling is gone and nothing covers it`,
        );
      }
      for (const event of history.eventsOf(key)) {
        if (history.isLost(event)) continue;
        const back = hasDot(causalClock, event.dot)
          ? stored.siblings.find(({ dot }) => history.covers(event, dot))
          : undefined;
        if (back === undefined) continue;
        simulation.violated(
          'clocks',
          `${machine.id} ${key}: the clock has ${formatDot(event.dot)}, and ${formatDot(back.dot)}, which that covers, is still there`,
        );
      }
      if (!isSubset(present, causalClock)) {
        simulation.violated('clocks', `${machine.id} ${key}: a sibling is stored without its dot in the clock`);
      }
    }
  }
}

const ALARMS: readonly string[] = [CONTENT_DIFFERS, CONTENT_CORRUPT, CONTENT_MISMATCH, COUNTS_CORRECTED];

/**
 * Rule compare-content: an alarm about contents means damage. Where the plan does none, owners with equal clocks have
 * equal contents, whatever else happens, and a store has what was written to it. To be called with everything that
 * nodes log.
 */
export function watchContents(simulation: Simulation, id: NodeId, message: string, fields: object): void {
  if (!ALARMS.includes(message) || simulation.plan.faults.some(({ kind }) => kind === 'damage')) return;
  if (message === CONTENT_DIFFERS && hasLostRecord(simulation, id, fields as Difference)) return;
  simulation.violated('contents', `${id}: ${message} ${JSON.stringify(fields)}`);
}

interface Difference {
  readonly peer: NodeId;
  readonly partition: Partition;
}

/**
 * "A lost record is repaired" (docs/guarantees.md), so this alarm is a true one. The record stays in its node's hash: if
 * the key is deleted and never looked up, nothing else shows the loss.
 */
const hasLostRecord = ({ machines }: Simulation, id: NodeId, { peer, partition }: Difference): boolean =>
  machines.some((one) => (one.id === id || one.id === peer) && one.disk.hasLoss(partition));

/** Rule compare-content: what was damaged was found, by the node or by another one, and nothing is left of it. */
export function checkContents(simulation: Simulation): void {
  const damaged = simulation.tally.count('an object was damaged');
  const found = simulation.tally.count(`log: ${CONTENT_DIFFERS}`);
  simulation.tally.judged('contents', simulation.tally.count('contents were compared'));
  if (damaged > 0 && found === 0)
    simulation.violated('contents', `${damaged} objects were damaged, and nobody noticed`);
  for (const { id, node, isLost } of simulation.machines) {
    if (node === undefined || isLost || node.contents.corrupt === 0) continue;
    simulation.violated('contents', `${id}: ${node.contents.corrupt} partitions stay different from another owner's`);
  }
}

/**
 * Rule replicas-converge: once all owners have exchanged, their clocks and contents are equal. What still differs, for
 * a person; undefined when all owners that have a folder of their own agree on every key.
 */
export function divergence(
  simulation: Simulation,
  keys: readonly ObjectKey[] = [...simulation.history.keys(), ...simulation.racing.races.keys()],
): string | undefined {
  for (const key of keys) {
    const [first, ...others] = ownedContainers(simulation, key);
    if (first === undefined) continue;
    const excused = undeliverableDots(simulation, first.partition);
    for (const other of others) {
      const difference = differenceOf(key, first, other, excused);
      if (difference !== undefined) return difference;
    }
  }
  return undefined;
}

/**
 * Rule ranked-races: an owner that deletes losers in a merge sends no message and keeps no hint for it, since the
 * others decide alike. Only anti-entropy is sure to bring them its dots, so a plan without it excuses these dots. The
 * values must still agree.
 */
function undeliverableDots({ plan, history }: Simulation, partition: Partition): DotSet {
  if (plan.shape.antiEntropy !== false) return EMPTY_DOTS;
  const deletes = [...history.events.values()].filter((one) => one.partition === partition && one.write === undefined);
  return dotSetOf(deletes.map(({ dot }) => dot));
}

function differenceOf(key: ObjectKey, a: OwnedContainer, b: OwnedContainer, excused: DotSet): string | undefined {
  const where = `${key} at ${a.machine.id} and ${b.machine.id}`;
  if (!equalDotSets(subtract(a.causalClock, excused), subtract(b.causalClock, excused))) {
    const missing = (x: OwnedContainer, y: OwnedContainer) => JSON.stringify(subtract(x.causalClock, y.causalClock));
    return `${where}: the clocks differ by ${missing(a, b)} and ${missing(b, a)}`;
  }
  // Their values may expire, which each owner notices in its own time. `checkRaces` compares the others.
  if (isRacing(key)) return undefined;
  const [mine, theirs] = [siblings(a), siblings(b)];
  return mine === theirs ? undefined : `${where}: the siblings are [${mine}] and [${theirs}]`;
}

/** Without tombstones: each owner drops them by its own clock. */
function siblings({ stored }: OwnedContainer): string {
  return stored.siblings
    .filter(({ version }) => !headOf(version).isTombstone)
    .map(({ dot, version }) => `${formatDot(dot)}=${Buffer.from(version).toString('hex')}`)
    .join(', ');
}

/** Rule unique-dots: a dot is minted once, ever, and names one value. Rule forward-once: a put has one dot. */
export function checkMinting(simulation: Simulation): void {
  for (const { dot, key, partition } of simulation.history.mintedTwice) {
    simulation.violated(
      'minting',
      `${formatDot(dot)} of partition ${partition} was minted twice, the second time for ${key}`,
    );
  }
  checkTypedEvents(simulation);
  simulation.tally.judged('minting', simulation.history.events.size + simulation.dataTypes.events.length);
  const dots = new Map<number, string>();
  for (const event of simulation.history.events.values()) {
    const { operation, dot, key } = event;
    if (operation === undefined) continue;
    const earlier = dots.get(operation);
    if (earlier !== undefined) {
      simulation.violated('minting', `${key}: #${operation} was written twice, as ${earlier} and as ${formatDot(dot)}`);
    }
    dots.set(operation, formatDot(dot));
  }
}

/** Writes to data types have several dots, which no other write may have either. */
function checkTypedEvents(simulation: Simulation): void {
  const names = new Set(simulation.history.events.keys());
  for (const { partition, dots, key } of simulation.dataTypes.events) {
    for (const dot of dots) {
      const name = dotName(partition, dot);
      if (names.has(name)) simulation.violated('minting', `${name} was minted twice, once for ${key}`);
      names.add(name);
    }
  }
}

/** The dots of all siblings that owners have of the key, or that are kept for one. */
export function storedDots(simulation: Simulation, key: ObjectKey): ReadonlySet<string> {
  const containers = [
    ...ownedContainers(simulation, key).map(({ stored }) => stored),
    ...keptContainers(simulation, key),
  ];
  return new Set(containers.flatMap(({ siblings }) => siblings.map(({ dot }) => formatDot(dot))));
}

interface StoredTombstone {
  readonly machine: Machine;
  readonly key: ObjectKey;
  readonly sibling: Sibling;
  readonly expiresMs: number;
}

/** The tombstones that owners have of the keys with siblings. They keep receipts, or the places of winners. */
export function storedTombstones(simulation: Simulation): readonly StoredTombstone[] {
  return [...simulation.history.keys()].flatMap((key) =>
    ownedContainers(simulation, key).flatMap(({ machine, stored }) =>
      stored.siblings.flatMap((sibling) => {
        const { isTombstone, expiresMs = 0 } = headOf(sibling.version);
        return isTombstone ? { machine, key, sibling, expiresMs } : [];
      }),
    ),
  );
}
