import { type DotSet, EMPTY_DOTS, isSubset, union } from '../../../../src/core/causality/dot-set.ts';
import type { Sibling } from '../../../../src/core/causality/sibling-list.ts';
import type { ObjectKey, Partition } from '../../../../src/core/ids.ts';
import { invariant } from '../../../../src/core/invariant.ts';
import { BackupReader } from '../../../../src/features/backups/backup-reader.ts';
import { foundBackup } from '../../../../src/features/backups/backup-transfer.ts';
import type { FoundBackup } from '../../../../src/features/backups/restored-cluster.ts';
import type { Node } from '../../../../src/node/node.ts';
import type { Store } from '../../../../src/platform/contracts/ports.ts';
import { receiveBackup } from '../../../support/backups.ts';
import { MemoryStateTable } from '../../../support/memory-devices.ts';
import { hintsOf, type Machine } from '../../world/machine.ts';
import { siblingsOf } from '../../world/observed-store.ts';
import { LABEL } from '../../world/world.ts';

/** What a node had when its backup began, read from the node and not from the backup. */
interface Holdings {
  readonly clocks: ReadonlyMap<Partition, DotSet>;
  readonly hinted: ReadonlyMap<ObjectKey, DotSet>;
  readonly siblings: readonly (Sibling & { readonly key: ObjectKey })[];
}

export interface NodeBackup extends FoundBackup {
  readonly source: BackupReader;
  /** Without the partitions and hints that it has handed over during the backup. */
  readonly held: Holdings;
  /** The time that the node went by at the end. */
  readonly endedMs: number;
}

/** As `quorate backup` does. Never settles if the process ends. Errors: StoreError, FatalError. */
export async function takeBackup(machine: Machine, copyMs: number): Promise<NodeBackup> {
  const { node, store, options } = machine;
  invariant(node !== undefined && store !== undefined, 'a backup is taken of a running node');
  const { world, hashes, config } = options;
  const before = holdingsOf(machine, node, store);
  const received = (): Promise<void> =>
    new Promise((resolve) =>
      world.schedule(copyMs / (2 * config.partitions), LABEL.operation, () => {
        if (machine.node === node) resolve(machine.ask(async () => {}));
      }),
    );
  const state = new MemoryStateTable();
  const { view } = node.membership;
  await receiveBackup(node.backups.begin().frames, state, hashes.checksum32, received);
  const source = BackupReader.ofTable(state, hashes.checksum32);
  const found = foundBackup(source);
  invariant(found !== undefined, 'a complete copy is a backup');
  const hasStayed = (partition: Partition): boolean =>
    view?.since(partition) === node.membership.view?.since(partition);
  const held = {
    clocks: new Map([...before.clocks].filter(([partition]) => hasStayed(partition))),
    hinted: new Map([...before.hinted].filter(([key, dots]) => isSubset(dots, hintedDots(machine, key)))),
    siblings: before.siblings,
  };
  return { ...found, source, held, endedMs: node.membership.peerClocks.nowMs() };
}

function holdingsOf(machine: Machine, { membership, hints }: Node, store: Store): Holdings {
  const partitions = membership.view?.partitionsOf(machine.id) ?? [];
  const hintedKeys = hints.totals().flatMap(({ target }) => [...hints.keysFor(target)]);
  return {
    clocks: new Map(partitions.map((partition) => [partition, store.causalClock(partition)])),
    hinted: new Map(hintedKeys.map((key) => [key, hintedDots(machine, key)])),
    siblings: partitions
      .flatMap((partition) => store.scan(partition, undefined, Infinity))
      .flatMap(({ key, object }) => siblingsOf(object).map((sibling) => ({ ...sibling, key }))),
  };
}

const hintedDots = (machine: Machine, key: ObjectKey): DotSet =>
  hintsOf(machine, key).reduce((all, { dots }) => union(all, dots), EMPTY_DOTS);
