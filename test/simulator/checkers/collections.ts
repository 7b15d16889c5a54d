import { decodeContainer } from '../../../src/core/causality/container.ts';
import { formatDot } from '../../../src/core/causality/dot.ts';
import { keyOf, type ObjectKey } from '../../../src/core/ids.ts';
import { isPageKey, pageKeyOf } from '../../../src/core/pages/page-keys.ts';
import { pagedHeadIn } from '../../../src/core/versions/version.ts';
import { pageIn } from '../../../src/features/collections/pages/page-store.ts';
import { referencesOfHead, referencesOfPage } from '../../../src/features/collections/tree/page-format.ts';
import type { Excuse } from '../excuses.ts';
import type { Simulation } from '../simulation.ts';
import { type CollectionRead, type CollectionWrite, membersOf } from '../workloads/large-collections.ts';
import type { Workload } from '../workloads/workload.ts';
import { ALL, partitionsOf } from './remains.ts';
import { ownedContainers } from './stored-data.ts';

/**
 * What each read of a large collection shows:
 *
 * 1. The mark of each write that was acknowledged or shown before, unless a delete may have followed that write.
 * 2. No mark of a write that was rejected, had not begun, or was followed by an acknowledged delete.
 * 3. Exactly the members that these marks stand for, each once: every write is applied wholly or not at all.
 * 4. In a list, the writes in an order that agrees with real time, and with all other reads.
 */
export function checkCollections(simulation: Simulation): void {
  const { collections } = simulation;
  const orders = new Set<string>();
  simulation.tally.judged('collections', collections.reads.length);
  for (const read of collections.reads) {
    const { id, type } = read.operation;
    const writes = collections.writesOf(type).filter(({ isRejected }) => !isRejected);
    const deletes = writes.filter(({ operation }) => operation.kind === 'delete');
    const marked = new Map(writes.filter((one) => !deletes.includes(one)).map((one) => [membersOf(one)[0], one]));
    const shown = read.members.flatMap((member) => marked.get(member) ?? []);
    const wrong =
      wrongMark(read, [...marked.values()], deletes, shown) ??
      wrongMember(read, shown) ??
      (type === 'list' ? wrongOrder(shown, orders) : undefined);
    if (wrong !== undefined) simulation.violated('collections', `${type}: read #${id} ${wrong}`);
  }
}

type Writes = readonly CollectionWrite[];

function wrongMark(read: CollectionRead, writes: Writes, deletes: Writes, shown: Writes): string | undefined {
  for (const write of writes) {
    const { calledAt, appliedBy, operation } = write;
    if (shown.includes(write)) {
      if (calledAt > read.returnedAt) return `shows #${operation.id}, which had not begun`;
      if (deletes.some((one) => appliedBy < one.calledAt && one.appliedBy < read.calledAt))
        return `shows #${operation.id}, which was deleted`;
    } else {
      const mayBeDeleted = deletes.some((one) => one.appliedBy > calledAt && one.calledAt < read.returnedAt);
      if (appliedBy < read.calledAt && !mayBeDeleted) return `lacks #${operation.id}`;
    }
  }
  return undefined;
}

function wrongMember({ operation, members }: CollectionRead, shown: Writes): string | undefined {
  if (new Set(members).size < members.length) return 'shows a member twice';
  const removed = new Set(shown.flatMap(({ targets }) => targets));
  const due = shown.flatMap((write) => membersOf(write).slice(0, removed.has(write) ? 1 : undefined));
  const [found, expected] = operation.type === 'list' ? [members, due] : [members.toSorted(), due.toSorted()];
  const at = [...expected, undefined].findIndex((member, index) => member !== found[index]);
  return at < 0 ? undefined : `has "${found[at]?.slice(0, 30)}" in place of "${expected[at]?.slice(0, 30)}"`;
}

/** `orders`: the pairs of writes that earlier reads have shown, in their order. */
function wrongOrder(shown: Writes, orders: Set<string>): string | undefined {
  for (const [index, first] of shown.entries())
    for (const second of shown.slice(index + 1)) {
      const [one, other] = [first.operation.id, second.operation.id];
      if (second.appliedBy < first.calledAt || orders.has(`${other} ${one}`)) return `has #${one} before #${other}`;
      orders.add(`${one} ${other}`);
    }
  return undefined;
}

const REPAIR_MS = 20_000;
/** Another owner may have to take over the sweep, which may need a second pass. */
const SWEEP_MS = 120_000;
const LOOK_MS = 1000;

export const expectAllPages = (simulation: Simulation, keys: readonly ObjectKey[]): Promise<void> =>
  expectNo(simulation, () => incompleteCollection(simulation, keys), REPAIR_MS);

/** If the time was set back, pages stay until it has passed their births again. */
export const expectSwept = (simulation: Simulation, find: () => string | undefined, checker = 'space'): Promise<void> =>
  expectNo(simulation, find, SWEEP_MS, simulation.isTimeSteady ? undefined : 'clocks differed', checker);

export const expectNoPages = (simulation: Simulation, workload: Workload): Promise<void> =>
  expectSwept(simulation, () => leftPage(simulation, workload), 'pages');

/** Waits until `find` finds nothing wrong. */
async function expectNo(
  simulation: Simulation,
  find: () => string | undefined,
  withinMs: number,
  excuse?: Excuse,
  checker = 'pages',
): Promise<void> {
  const { world, violations } = simulation;
  const endMs = world.nowMs + withinMs;
  while (violations.length === 0) {
    const found = simulation.faults.rotting.remaining() ?? find();
    if (found === undefined) return simulation.tally.judged(checker, 1);
    if (world.nowMs >= endMs) return simulation.violatedUnless(excuse, checker, `after ${withinMs} ms: ${found}`);
    await simulation.until(LOOK_MS, () => false);
  }
}

/** Once the owners have exchanged everything, they have the same head, and each has all its pages. What is not so. */
function incompleteCollection(simulation: Simulation, keys: readonly ObjectKey[]): string | undefined {
  for (const key of keys) {
    const heads = new Set<string>();
    for (const { machine, partition, stored } of ownedContainers(simulation, key)) {
      const [current] = stored.siblings;
      const head = current && pagedHeadIn(current.version);
      heads.add(current && head ? formatDot(current.dot) : 'none');
      const waiting = (head === undefined ? [] : referencesOfHead(head)).map(({ name }) => ({ name, level: 1 }));
      for (const { name, level } of waiting) {
        const object = machine.store?.read(partition, pageKeyOf(key, name));
        const page = object && pageIn(decodeContainer(object));
        if (page === undefined) return `${machine.id} lacks page ${name} of ${keyOf(key)}`;
        for (const child of referencesOfPage({ name, bytes: page.bytes })) waiting.push({ ...child, level: level + 1 });
      }
      if (waiting.some(({ level }) => level >= 3)) simulation.tally.note('a collection had three levels of pages');
    }
    if (heads.size > 1) return `the owners of ${keyOf(key)} have the heads ${[...heads].join(', ')}`;
  }
  return undefined;
}

/** Rule sweep-older-pages: once no collection is large, no page is left. Names one that is. */
function leftPage(simulation: Simulation, workload: Workload): string | undefined {
  const isOwnPage = (key: ObjectKey): boolean => isPageKey(key) && workload.owns(key);
  for (const { id, store, isLost } of simulation.machines)
    for (const partition of isLost ? [] : partitionsOf(simulation)) {
      const pages = store?.scan(partition, undefined, ALL).filter(({ key }) => isOwnPage(key)) ?? [];
      if (pages.length > 0) return `${id} has ${pages.length} pages, such as ${JSON.stringify(pages[0]?.key)}`;
    }
  return undefined;
}
