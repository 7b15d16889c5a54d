import type { StateEntry, StateWrite } from '../../src/storage/devices.ts';
import { MemoryStateTable, type Settle } from '../support/memory-devices.ts';

/** A state table that reports each record that is read. Its index keeps scans of large tables cheap. */
export class MeteredTable extends MemoryStateTable {
  /** Searches for one key. */
  lookups = 0;
  private index: readonly string[] | undefined;

  constructor(
    settle: Settle,
    private readonly onRead: () => void,
    readonly content = new Map<string, Uint8Array>(),
  ) {
    super(
      settle,
      content,
      [...content].reduce((bytes, [key, value]) => bytes + key.length + value.length, 0),
    );
  }

  override get(key: Uint8Array): Uint8Array | undefined {
    this.lookups++;
    this.onRead();
    return super.get(key);
  }

  override *range(start: Uint8Array, end: Uint8Array, isReverse = false): Generator<StateEntry, void> {
    for (const key of this.keys(start, end, isReverse)) {
      const value = super.get(key);
      if (value !== undefined) yield { key, value };
    }
  }

  override *keys(start: Uint8Array, end: Uint8Array, isReverse = false): Generator<Uint8Array, void> {
    this.index ??= [...this.content.keys()].sort();
    const { index } = this;
    const [from, to] = [lowerBound(index, start), lowerBound(index, end)];
    for (let done = 0; done < to - from; done++) {
      this.onRead();
      yield Buffer.from(index[isReverse ? to - 1 - done : from + done] ?? '', 'latin1');
    }
  }

  override count(start: Uint8Array, end: Uint8Array): number {
    return [...this.keys(start, end)].length;
  }

  override async write(batch: readonly StateWrite[]): Promise<void> {
    await super.write(batch);
    this.index = undefined;
  }
}

function lowerBound(index: readonly string[], key: Uint8Array): number {
  const text = Buffer.from(key).toString('latin1');
  let [low, high] = [0, index.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((index[middle] ?? '') < text) low = middle + 1;
    else high = middle;
  }
  return low;
}
