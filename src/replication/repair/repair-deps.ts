import type { NodeId } from '../../core/ids.ts';
import type { Clock, Logger, Random, Store } from '../../platform/contracts/ports.ts';
import type { Calls } from '../../platform/rpc/calls.ts';
import type { Pacer } from '../../platform/scheduling/pacer.ts';
import type { FailureDetector } from '../membership/failure-detection/failure-detector.ts';
import type { CatchUp } from '../membership/joining/catch-up.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import type { HintStore } from '../replica/hints/hint-store.ts';
import type { Replicas } from '../replica/replicas.ts';

/** The parts of a node that background work on replicas uses. Each component names those that it needs. */
export type RepairDeps<Name extends keyof NodeParts> = Pick<NodeParts, Name>;

interface NodeParts {
  readonly self: NodeId;
  readonly store: Store;
  readonly replicas: Replicas;
  readonly hints: HintStore;
  readonly calls: Calls;
  readonly clock: Clock;
  readonly pacer: Pacer;
  readonly random: Random;
  readonly logger: Logger;
  readonly detector: FailureDetector;
  readonly catchUp: CatchUp;
  readonly currentView: () => MembershipView | undefined;
}
