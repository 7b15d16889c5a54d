import type { Target } from '../command/target.ts';
import type { Setup } from './report.ts';
import type { RequestKind } from './traffic.ts';

/** A running cluster, of which one fixed node is to freeze. */
export interface Subject extends Target {
  readonly setup: Setup;
  /** The seconds of load after which the cluster has forgotten a freeze. */
  readonly restS: number;
  /** The kinds of request, with new clients of the other nodes. */
  newKinds(): readonly RequestKind[];
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void;
  /** Resolves once all nodes see each other, and that node has the role of the setup. */
  recover(): Promise<void>;
}
