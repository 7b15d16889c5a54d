import type { Machine } from './machine.ts';

/** For a condition that depends on stores and owners alone: it is looked at again only when these have changed. */
export function whenStored(machines: readonly Machine[], condition: () => boolean): () => boolean {
  const seen = new Map<Machine, readonly unknown[]>();
  let holds = false;
  return () => {
    let isChanged = false;
    for (const machine of machines) {
      const [view, sequence] = [machine.node?.membership.view, machine.store?.lastSequence];
      const before = seen.get(machine);
      if (before !== undefined && before[0] === view && before[1] === sequence) continue;
      seen.set(machine, [view, sequence]);
      isChanged = true;
    }
    if (isChanged) holds = condition();
    return holds;
  };
}
