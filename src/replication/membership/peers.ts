import type { Addresses, ClusterState, Member } from '../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../core/ids.ts';
import type { ClusterConfig } from '../../platform/config/cluster-config.ts';
import {
  type Clock,
  type Diagnosis,
  isSameAddress,
  type Logger,
  type PeerAddress,
  type Store,
  sleep,
  type Transport,
} from '../../platform/contracts/ports.ts';
import { addressesOf, FormerAddresses, type KnownNode, type NodeAddress } from './former-addresses.ts';

export interface PeersDeps {
  readonly self: NodeId;
  readonly config: Pick<ClusterConfig, 'nodes' | 'join'>;
  readonly transport: Pick<Transport, 'setPeers' | 'identify' | 'diagnose'>;
  readonly clock: Clock;
  readonly store: Pick<Store, 'meta' | 'applyMeta'>;
  readonly logger: Logger;
  /** Called when {@link Peers.withUsableAddresses} may give another result. */
  readonly onAddresses: () => void;
}

type RpcAddress = Pick<Addresses, 'host' | 'rpc'>;

const SEARCH_MS = 1000;

/**
 * The nodes to which this one keeps connections, and their addresses.
 *
 * The addresses come from the cluster state. cluster.yaml has only the seeds: its nodes are tried, and the nodes that
 * respond at the addresses under `join`. The addresses of the file are tried after the recorded ones. If the file has
 * none of the recorded ones, they are not tried at all ({@link FormerAddresses}).
 */
export class Peers {
  private members: readonly KnownNode[] = [];
  /** Whether the members are the current ones: then other nodes in the file are not needed. */
  private isCurrent = false;
  private readonly found = new Map<PeerAddress, NodeId>();
  private readonly ownReports = new Map<NodeId, RpcAddress>();
  private readonly connections = new Set<NodeId>();
  private readonly connectionWaiters: (() => void)[] = [];
  private addresses: ReadonlyMap<NodeId, readonly PeerAddress[]> = new Map();
  private readonly former: FormerAddresses;

  constructor(private readonly deps: PeersDeps) {
    this.former = new FormerAddresses(deps);
  }

  /** Call it first, with the members as the data folder has them. */
  start(members: readonly KnownNode[]): void {
    this.former.noticeMove(this.deps.self, this.deps.config, members);
    this.setMembers(members, { isCurrent: false });
  }

  get ids(): readonly NodeId[] {
    return [...this.addresses.keys()];
  }

  /**
   * The connected nodes that this one does not know: newcomers, and members that have joined since its cluster.yaml or
   * its data folder was written. These may be the only members that are left.
   */
  get guests(): readonly NodeId[] {
    return [...this.connections].filter((id) => !this.addresses.has(id));
  }

  /** `isCurrent`: they are from the metadata group, not from an older record. */
  setMembers(members: readonly KnownNode[], { isCurrent }: { readonly isCurrent: boolean }): void {
    this.members = members;
    this.isCurrent = isCurrent;
    if (isCurrent) this.ownReports.clear();
    this.update();
  }

  noteAddress(node: NodeId, { host, rpc }: RpcAddress): void {
    if (!this.addresses.has(node)) return;
    this.ownReports.set(node, { host, rpc });
    this.useAgain([{ id: node, host, rpc }]);
    this.update();
  }

  reportedAddresses(): readonly NodeAddress[] {
    return Array.from(this.ownReports, ([id, where]) => ({ id, ...where }));
  }

  recordedAddresses(): readonly NodeAddress[] {
    return addressesOf(this.members).filter((one) => !this.former.has(one));
  }

  get formerAddresses(): readonly NodeAddress[] {
    return this.former.all;
  }

  /** For a node that joins: the cluster has moved away from these addresses, or was cloned there. */
  avoid(addresses: readonly NodeAddress[]): void {
    if (this.former.add(addresses)) this.onFormerAddresses();
  }

  /** As {@link avoid}, for a node that moves. Another folder may be a later copy, and know further addresses. */
  avoidIfMoving(addresses: readonly NodeAddress[]): void {
    if (this.former.isMoving) this.avoid(addresses);
  }

  /** A node of this cluster uses these addresses. */
  useAgain(addresses: readonly NodeAddress[]): void {
    if (this.former.remove(addresses)) this.onFormerAddresses();
  }

  private onFormerAddresses(): void {
    this.update();
    this.deps.onAddresses();
  }

  /**
   * The state as clients may see it. A member that has not started since the cluster was restored, moved or cloned has
   * the addresses of cluster.yaml, or none.
   */
  withUsableAddresses(state: ClusterState): ClusterState {
    const isUsable = (member: Member): boolean => member.host !== '' && !this.former.has(member);
    if (state.members.every(isUsable)) return state;
    const members = state.members.map((member) => {
      if (isUsable(member)) return member;
      const { host = '', http = 0, rpc = 0 } = this.deps.config.nodes.find(({ id }) => id === member.id) ?? {};
      if (host === member.host && rpc === member.rpc) return member;
      const { announced: _, sharedPort: __, ...unannounced } = member;
      return { ...unannounced, host, http, rpc };
    });
    return { ...state, members };
  }

  /** Whether a node that this one searches for is connected. Newcomers without a cluster do not count. */
  get isConnected(): boolean {
    return this.ids.some((id) => this.connections.has(id));
  }

  connected(peer: NodeId): void {
    this.connections.add(peer);
    for (const resolve of this.connectionWaiters.splice(0)) resolve();
  }

  /** Resolves when any node connects. */
  nextConnection(): Promise<void> {
    return new Promise((resolve) => this.connectionWaiters.push(resolve));
  }

  disconnected(peer: NodeId): void {
    this.connections.delete(peer);
  }

  /** Why a peer, or an address under `join`, does not respond. Undefined if that is not known. */
  diagnose(target: NodeId | PeerAddress): Diagnosis | undefined {
    return this.deps.transport.diagnose?.(target);
  }

  isConnectedTo(peer: NodeId): boolean {
    return this.connections.has(peer);
  }

  /** Asks periodically which nodes respond at the addresses under `join`, while `isLost`. */
  async search(isLost: () => boolean, isStopped: () => boolean): Promise<void> {
    const { config, clock } = this.deps;
    while (config.join.length > 0 && !isStopped()) {
      if (isLost()) await Promise.all(config.join.map((address) => this.probe(address)));
      await sleep(clock, SEARCH_MS);
    }
  }

  private async probe(address: PeerAddress): Promise<void> {
    const known = this.found.get(address);
    if (known !== undefined && this.connections.has(known)) return;
    const node = await this.deps.transport.identify(address);
    if (node === undefined || node === known || node === this.deps.self) return;
    this.found.set(address, node);
    this.update();
  }

  private update(): void {
    const { self, config, transport } = this.deps;
    const addresses = new Map<NodeId, PeerAddress[]>();
    const add = (id: NodeId, host: string, port: number): void => {
      const known = addresses.get(id) ?? [];
      const address = { host, port };
      if (id === self || known.some((one) => isSameAddress(one, address))) return;
      addresses.set(id, [...known, address]);
    };
    // A member without a usable address stays a peer: it names its address when it connects.
    for (const { id } of addressesOf(this.members)) if (id !== self) addresses.set(id, []);
    for (const { id, host, rpc } of this.recordedAddresses()) add(id, host, rpc);
    const members = new Set(this.members.map(({ id }) => id));
    const isWanted = (id: NodeId): boolean => !this.isCurrent || members.has(id);
    for (const [id, { host, rpc }] of this.ownReports) add(id, host, rpc);
    for (const { id, host, rpc } of config.nodes) if (isWanted(id)) add(id, host, rpc);
    for (const [{ host, port }, id] of this.found) if (isWanted(id)) add(id, host, port);
    if (JSON.stringify([...addresses]) === JSON.stringify([...this.addresses])) return;
    this.addresses = addresses;
    transport.setPeers(addresses);
  }
}
