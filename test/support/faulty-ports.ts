/** A node's clock, network and disk in the hands of a test: to be paused, cut, held back, or gone with the power. */

import type { ClusterIdentity } from '../../src/core/cluster/cluster-identity.ts';
import type { NodeId } from '../../src/core/ids.ts';
import type {
  Clock,
  PeerAddress,
  SendOutcome,
  Timer,
  Transport,
  TransportReceiver,
} from '../../src/platform/contracts/ports.ts';
import type { DiskSpace } from '../../src/storage/disk.ts';
import type { NodeLife } from '../simulator/world/world.ts';
import { DiskCapacity } from './disk-capacity.ts';
import { MemoryLogDevice, MemoryStateTable, type Settle } from './memory-devices.ts';

/** The common clock, as one life sees it: while it is paused time goes on, but nothing that was set runs. */
export function clockOf(clock: Clock, life: NodeLife): Clock {
  return {
    wallMs: () => clock.wallMs(),
    monotonicMs: () => clock.monotonicMs(),
    after(delayMs: number, task: () => void): Timer {
      let isCancelled = false;
      const timer = clock.after(delayMs, () => life.run(() => (isCancelled ? undefined : task())));
      return {
        cancel() {
          isCancelled = true;
          timer.cancel();
        },
      };
    },
  };
}

/** Whether a message is lost on its way. The sender does not notice. */
export type Loses = (from: NodeId, to: NodeId, message: Uint8Array) => boolean;

/** Another transport, whose messages can be lost. */
export class FaultyTransport implements Transport {
  constructor(
    private readonly self: NodeId,
    private readonly inner: Transport,
    private readonly life: NodeLife,
    private readonly loses: Loses,
  ) {}

  start(receiver: TransportReceiver): Promise<void> {
    // What a process was about to do when its power failed.
    if (this.life.isOver) return new Promise(() => {});
    return this.inner.start({
      received: (from, message) => this.life.run(() => receiver.received(from, message)),
      connected: (peer) => this.life.run(() => receiver.connected(peer)),
      disconnected: (peer, reason) => this.life.run(() => receiver.disconnected(peer, reason)),
      rejected: (peer, rejection) => this.life.run(() => receiver.rejected(peer, rejection)),
    });
  }

  requireProtocol(least: number, release: string): void {
    this.inner.requireProtocol(least, release);
  }

  setClusterIdentity(affiliation: ClusterIdentity, isConfirmed: boolean): void {
    this.inner.setClusterIdentity(affiliation, isConfirmed);
  }

  setPeers(peers: Parameters<Transport['setPeers']>[0]): void {
    this.inner.setPeers(peers);
  }

  identify(address: PeerAddress): Promise<NodeId | undefined> {
    return this.inner.identify(address);
  }

  send(to: NodeId, message: Uint8Array): SendOutcome {
    if (this.life.isOver) return 'disconnected';
    return this.loses(this.self, to, message) ? 'sent' : this.inner.send(to, message);
  }

  stop(): Promise<void> {
    return this.inner.stop();
  }
}

/** A disk that can be made to hold back its flushes, or be full, and that survives a power cut as a disk does. */
export class TestDisk {
  isFull = false;
  /** Of 1 GiB. */
  freeBytes = 2 ** 30;
  log: MemoryLogDevice;
  state: MemoryStateTable;
  /** While it is set, checkpoints wait for it before they write. The log does not. */
  checkpointDelay: (() => Promise<void>) | undefined;
  private capacity: DiskCapacity | undefined;
  private held: (() => void)[] | undefined;

  constructor(private readonly segmentBytes: number) {
    this.log = new MemoryLogDevice(segmentBytes, this.settle);
    this.state = new MemoryStateTable(this.settle);
  }

  /** Another disk with all that is on this one. */
  copy(): TestDisk {
    const copy = new TestDisk(this.segmentBytes);
    copy.log = this.log.afterPowerCut(() => 0, copy.settle);
    copy.state = this.state.afterPowerCut(copy.settle);
    return copy;
  }

  async space(): Promise<DiskSpace> {
    return this.capacity?.space ?? { total: 2 ** 30, free: this.isFull ? 0 : this.freeBytes };
  }

  /** From now on it fills by what is written: see {@link DiskCapacity}. */
  limit(totalBytes: number, roomBytes: number): void {
    this.capacity = new DiskCapacity(() => this.log.bytes + this.state.space().bytes, totalBytes, roomBytes);
  }

  /** From now on nothing becomes durable. */
  hold(): void {
    this.held ??= [];
  }

  /** Whether a flush waits for {@link release}. */
  get hasHeldFlush(): boolean {
    return this.held !== undefined && this.held.length > 0;
  }

  release(): void {
    const held = this.held ?? [];
    this.held = undefined;
    for (const go of held) go();
  }

  /** Of each unflushed write `kept` says how many bytes made it. */
  cutPower(kept: (writeBytes: number) => number): void {
    this.held = undefined;
    this.log = this.log.afterPowerCut(kept, this.settle);
    this.state = this.state.afterPowerCut(this.settle);
  }

  private readonly settle: Settle = (operation, addedBytes = 0) => {
    const { held, isFull } = this;
    if (operation === 'commit' && this.checkpointDelay !== undefined) return this.checkpointDelay();
    if (this.capacity?.lacks(addedBytes) || (isFull && (operation === 'create' || operation === 'commit')))
      return Promise.reject(Object.assign(new Error('no space left on device'), { code: 'ENOSPC' }));
    if (held === undefined || (operation !== 'sync' && operation !== 'commit')) return Promise.resolve();
    return new Promise((go) => held.push(go));
  };
}
