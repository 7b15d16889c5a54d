import type { NodeId } from '../../core/ids.ts';
import type { ClusterConfig } from '../../platform/config/cluster-config.ts';
import { LATEST_FORMAT_VERSION, PROTOCOL_VERSION } from '../../platform/rpc/protocol.ts';
import { Pacer } from '../../platform/scheduling/pacer.ts';
import { TickBudget } from '../../platform/scheduling/tick-budget.ts';
import { Membership } from '../../replication/membership/membership.ts';
import { LATEST_FORMAT } from '../../storage/folder-format/identity.ts';
import type { NodePorts } from './node-ports.ts';

/** What every layer is built from. `common` has the dependencies that most components share. */
export type NodeBase = ReturnType<typeof createMembershipLayer>;

type Hooks = Required<
  Pick<
    ConstructorParameters<typeof Membership>[0],
    'examine' | 'hasHints' | 'repairAwaitsMembers' | 'seesQuorums' | 'onView'
  >
>;

/**
 * How long background work waits for a read of the metadata. Then it goes on without that proof (rule drop-on-proof).
 */
const CONFIRM_MS = 2000;

export function createMembershipLayer(config: ClusterConfig, self: NodeId, ports: NodePorts, hooks: Hooks) {
  const { clock, random, transport, store, logger } = ports;
  const membership = new Membership({
    ...ports,
    self,
    config,
    protocol: ports.protocol ?? PROTOCOL_VERSION,
    onClusterIdentity: (clusterIdentity, isConfirmed) => transport.setClusterIdentity(clusterIdentity, isConfirmed),
    onLatestFormat: () => transport.requireProtocol(LATEST_FORMAT_VERSION, LATEST_FORMAT.readFrom),
    cpu: () => ports.program?.usage().cpu ?? 0,
    ...hooks,
  });
  const { servingState, detector, catchUp, peerClocks } = membership;
  const currentView = () => membership.view;
  const confirmView = () => membership.refresh(CONFIRM_MS);
  const pacer = ports.pacer ?? new Pacer(clock);
  const common = {
    pacer,
    tickBudget: ports.tickBudget ?? new TickBudget(clock),
    self,
    clock,
    random,
    store,
    logger,
    currentView,
    confirmView,
    hasFormat: (format: number) => membership.folder.hasFormat(format),
    servingState,
    properties: membership.properties,
    detector,
    catchUp,
  };
  return { config, ports, membership, common, nowMs: () => peerClocks.nowMs() };
}
