import { versionBytes } from '../../../src/core/causality/container.ts';
import { receiptPagesIn } from '../../../src/core/crdt/entries.ts';
import type { Simulation } from '../simulation.ts';
import { whenStored } from '../world/when-stored.ts';
import { ownedContainers } from './stored-data.ts';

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
