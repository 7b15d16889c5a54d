import type { PeerLinks } from './peer-links.ts';
import type { Setup } from './report.ts';
import type { SlowDisk } from './slow-disk.ts';
import type { RequestKind } from './traffic.ts';
import type { Unavailable } from './unavailable.ts';

/** A running cluster, of which one fixed node is to go bad. */
export interface Subject {
  readonly setup: Setup;
  readonly version: string;
  /** The seconds of load after which the cluster has forgotten a fault. */
  readonly restS: number;
  readonly disk: SlowDisk | Unavailable;
  readonly links: PeerLinks | Unavailable;
  /** The kinds of request, with new clients that know nothing of earlier faults. */
  newKinds(): readonly RequestKind[];
  /** Signals all processes of the bad node. */
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void;
  kill(): Promise<void>;
  /** Starts the killed node with that niceness, and resolves once it serves. */
  restart(nice: number): Promise<void>;
  /** Resolves once all nodes see each other, and the bad node has the role of the setup. */
  recover(): Promise<void>;
  /** Counts since the start. Undefined if the store does not report them. */
  hedging(): Promise<Hedging | undefined>;
}

export interface Hedging {
  readonly hedges: number;
  /** All that requests have sent to other nodes, including hedges. */
  readonly messages: number;
}

/** What must be prepared before the nodes start. */
export interface Needs {
  readonly disk: boolean;
  readonly links: boolean;
}
