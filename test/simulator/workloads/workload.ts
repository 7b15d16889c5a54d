import type { ObjectKey } from '../../../src/core/ids.ts';
import type { WriteEvent } from '../history.ts';
import type { Machine } from '../world/machine.ts';
import type { Minted, MintedChange } from '../world/observed-store.ts';

/** Clients or operators with buckets of their own. A workload does nothing if the plan has no operations for it. */
export interface Workload {
  /** The writes whose last copy the fault injector must spare. */
  readonly events?: readonly WriteEvent[];
  owns(key: ObjectKey): boolean;
  /** Schedules its operations. Called when the cluster is first ready. */
  begin(): void;
  /** A node has stored a new write to a key that it owns. */
  minted(event: Minted, change: MintedChange, machine: Machine): void;
  /** Sends its last requests, and judges them. Called when the faults are over and the replicas are equal. */
  finish?(): Promise<void>;
}
