import { versionBytes } from '../../../src/core/causality/container.ts';
import { decodeEntries, receiptPagesIn } from '../../../src/core/crdt/entries.ts';
import { hiddenEntries } from '../../../src/core/crdt/hidden-entries.ts';
import type { ObjectKey } from '../../../src/core/ids.ts';
import type { Simulation } from '../simulation.ts';
import { whenStored } from '../world/when-stored.ts';
import { ownedContainers } from './stored-data.ts';
import { whyStillStored } from './wrong-clocks.ts';

/** Of `limits.objectBytes`, as docs/data-types.md states it. */
const DUPLICATES_SHARE = 1 / 64;
/** Receipts expire at multiples of 10 s, and then wait for their expiry to be stable. */
const EXPIRY_MS = 30_000;

/** Once all receipts of a counter, set or map have expired, only a few stay for its duplicates. */
export async function awaitExpiredReceipts(simulation: Simulation): Promise<void> {
  const { plan, config, dataTypes, machines, world } = simulation;
  const { idempotencyMs } = plan.shape;
  if (idempotencyMs === undefined) return;
  const keys = [...new Set(dataTypes.events.map(({ key }) => key))];
  const findLarge = () =>
    keys.find((key) =>
      ownedContainers(simulation, key).some(({ stored }) => {
        const pages = receiptPagesIn(stored.siblings).map(({ sibling }) => sibling);
        return versionBytes(pages) > DUPLICATES_SHARE * config.limits.objectBytes;
      }),
    );
  // What had to stay is looked at again after half the time that it has waited.
  const limitMs = idempotencyMs + EXPIRY_MS + world.nowMs / 2;
  simulation.tally.judged('receipts', keys.length);
  if (
    !(await simulation.until(
      limitMs,
      whenStored(machines, () => findLarge() === undefined),
    ))
  )
    simulation.violated('receipts', `${findLarge()} keeps its expired receipts`);
}

/** Once the receipts of the keys have expired, an owner deletes the entries that they hide. */
export async function awaitDeletedDuplicates(simulation: Simulation, keys: readonly ObjectKey[]): Promise<void> {
  const findHidden = () =>
    keys.flatMap((key) =>
      ownedContainers(simulation, key)
        .filter(({ stored }) => hiddenEntries(decodeEntries(stored.siblings)).size > 0)
        .map(({ machine }) => ({ key, machine })),
    );
  simulation.tally.judged('receipts', keys.length);
  await simulation.until(
    EXPIRY_MS,
    whenStored(simulation.machines, () => findHidden().length === 0),
  );
  for (const { key, machine } of findHidden())
    simulation.violatedUnless(
      whyStillStored(simulation, machine),
      'receipts',
      `${key}: ${machine.id} keeps a hidden duplicate`,
    );
}
