import type { DiskSpace } from '../../src/storage/disk.ts';
import { defaultReserve } from '../../src/storage/space-monitor.ts';

/** The size of a disk in memory, which fills by what its log and its state table really hold. */
export class DiskCapacity {
  /** What other programs leave to the node. */
  private readonly usableBytes: number;

  /** `roomBytes` are free now, beside the node's reserve. */
  constructor(
    private readonly usedBytes: () => number,
    private readonly total: number,
    roomBytes: number,
  ) {
    this.usableBytes = usedBytes() + defaultReserve(total) + roomBytes;
  }

  get space(): DiskSpace {
    return { total: this.total, free: Math.max(0, this.usableBytes - this.usedBytes()) };
  }

  lacks(addedBytes: number): boolean {
    return addedBytes > this.space.free;
  }
}
