/**
 * Origins let a node hand one write to several proposers, at any time and with any clocks (rule apply-write-once).
 *
 * The node that receives a write gives it a timestamp, its *origin*. All attempts carry it.
 *
 * 1. An attempt that applies the write leaves a receipt whose timestamp is later than the origin.
 * 2. A key's *horizon* is the latest timestamp of a receipt that the proposer may not know.
 * 3. A proposer that finds no receipt evaluates the write only if the horizon is not past the origin.
 * 4. A hedge that changes nothing *cancels* its origin. No attempt with a cancelled origin is applied. Otherwise a late
 *    attempt could apply a write whose client was told that its condition does not hold.
 *
 * So a wrong clock can only make proposers reject an origin, and the write then gets another one.
 */
import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt } from '../../../core/causality/timestamp.ts';
import { writtenTimestampOf } from '../../../core/versions/encoded-version.ts';
import { headOf } from '../../../core/versions/version.ts';
import { receiptsIn } from './linearizable-receipts.ts';

/** The maximum number of cancelled origins in a version. Each takes two or three bytes. */
export const CANCELLED_MAX = 256;
/** How long a cancelled origin is kept. Safety does not depend on it: the horizon moves past those that are dropped. */
const CANCELLED_MS = 60_000;

const NONE: readonly Timestamp[] = [];
const out = new ByteWriter();

/** What a version stores about origins. Its successors inherit it. */
export class Origins {
  /**
   * `horizon` stands for what the version's receipts never had: the writes before the key's last tombstone was purged,
   * and cancelled origins that were dropped. `cancelled` is in ascending order.
   */
  private constructor(
    readonly horizon: Timestamp,
    private readonly cancelled: readonly Timestamp[],
    private bytes?: Uint8Array,
  ) {}

  /**
   * A key without a version takes as its horizon the acceptor's `floor`, which is past all tombstones that it has
   * purged (rule floor-before-forgetting).
   */
  static of(current: Sibling | undefined, floor: Timestamp): Origins {
    if (current === undefined) return new Origins(floor, NONE);
    return Origins.storedIn(current) ?? new Origins(horizonOfReceipts(current), NONE);
  }

  /** Undefined for a version that was written before folder format 5. */
  static storedIn({ version }: Pick<Sibling, 'version'>): Origins | undefined {
    const { origins: bytes } = headOf(version);
    if (bytes === undefined) return undefined;
    const source = new ByteReader(bytes);
    const horizon = source.varint() as Timestamp;
    const cancelled: Timestamp[] = [];
    while (source.remaining > 0) cancelled.push(((cancelled.at(-1) ?? horizon) + source.varint()) as Timestamp);
    return new Origins(horizon, cancelled, bytes);
  }

  /** The horizon that must remain if the version is purged. */
  get horizonAfterPurge(): Timestamp {
    return this.without(this.cancelled.length).horizon;
  }

  isCancelled(origin: Timestamp): boolean {
    return this.cancelled.includes(origin);
  }

  /** The horizon must not be past the origin. */
  withCancelled(origin: Timestamp): Origins {
    const cancelled = [...this.cancelled, origin].sort((a, b) => a - b);
    return new Origins(this.horizon, cancelled).without(cancelled.length - CANCELLED_MAX);
  }

  withoutOld(nowMs: number): Origins {
    return this.without(this.cancelled.findLastIndex((origin) => origin < timestampAt(nowMs - CANCELLED_MS)) + 1);
  }

  encode(): Uint8Array {
    if (this.bytes !== undefined) return this.bytes;
    const { horizon, cancelled } = this;
    out.reset().varint(horizon);
    for (const [index, origin] of cancelled.entries()) out.varint(origin - (cancelled[index - 1] ?? horizon));
    this.bytes = out.copy();
    return this.bytes;
  }

  /** Drops the earliest cancelled origins, and moves the horizon past them. */
  private without(count: number): Origins {
    const last = count > 0 ? this.cancelled[count - 1] : undefined;
    if (last === undefined) return this;
    const remaining = this.cancelled.filter((origin) => origin > last);
    return new Origins((last + 1) as Timestamp, remaining);
  }
}

/** Nothing is known about the time before the earliest receipt. */
function horizonOfReceipts(current: Sibling): Timestamp {
  const earliest = receiptsIn(current).findLast(({ timestamp }) => timestamp !== NO_TIMESTAMP);
  return (earliest === undefined ? writtenTimestampOf(current.version) : earliest.timestamp - 1) as Timestamp;
}
