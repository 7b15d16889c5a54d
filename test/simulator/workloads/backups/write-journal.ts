import type { Sibling } from '../../../../src/core/causality/sibling-list.ts';
import type { ObjectKey } from '../../../../src/core/ids.ts';
import type { Simulation } from '../../simulation.ts';
import type { Minted } from '../../world/observed-store.ts';

export interface JournalEntry extends Minted {
  readonly added: readonly Sibling[];
  /** Of its node. It tells a write to a deleted bucket from one to the next bucket of that name. */
  readonly epoch: number;
}

/** Returns a list to which every write is added that a node stores from now on, whichever workload has sent it. */
export function journalOf({ machines }: Simulation, workloads: 'told' | 'not told'): readonly JournalEntry[] {
  const journal: JournalEntry[] = [];
  for (const machine of machines) {
    const { observer } = machine.options;
    const { minted } = observer;
    observer.minted = (event, change) => {
      journal.push({ ...event, added: change.added, epoch: machine.node?.membership.view?.epoch ?? 0 });
      if (workloads === 'told') minted(event, change);
    };
  }
  return journal;
}

export function byKey<Item extends { readonly key: ObjectKey }>(
  items: readonly Item[],
): ReadonlyMap<ObjectKey, readonly Item[]> {
  const groups = new Map<ObjectKey, Item[]>();
  for (const item of items) (groups.get(item.key) ?? groups.set(item.key, []).get(item.key))?.push(item);
  return groups;
}
