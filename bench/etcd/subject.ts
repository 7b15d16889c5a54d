import type { Target } from '../command/target.ts';
import type { Store } from '../stores/store.ts';
import type { FreezeName } from './report.ts';

/** A running cluster, of which one fixed node is to freeze. */
export interface Subject extends Target {
  /** Of the other nodes. */
  readonly healthy: readonly string[];
  /** Where its writes are linearizable. It may be `store` itself. */
  readonly linearizable: Store;
  readonly trials: readonly [Trial, Trial];
  /** How long the cluster needs to catch up after a freeze, and to forget it. */
  readonly recoveryMs: number;
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void;
}

/** One freeze of the node, with requests to one store. */
export interface Trial {
  readonly store: Store;
  /** Gives the node its role, and resolves once all nodes know each other's. */
  prepare(): Promise<void>;
  /** The row in which the writes of a key count. */
  rowOf(key: string): FreezeName;
}
