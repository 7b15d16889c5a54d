import { type Container, strip, versionBytes } from '../../../core/causality/container.ts';
import { isSubset, union } from '../../../core/causality/dot-set.ts';
import type { NodeId, ObjectKey } from '../../../core/ids.ts';
import { pendingChange } from '../../../core/reduction/reconcile.ts';
import type { Clock, Store } from '../../../platform/contracts/ports.ts';
import { isLastPage } from '../../../storage/last-page.ts';
import type { DotLogs } from './dot-log.ts';
import type { ReplicaKeys } from './replica-keys.ts';

/** In a full comparison, the peer requests the next chunk long before this, unless its disk is slow. */
const CONTEXT_PIN_MS = 10_000;
/** A partition lists at most its share of the dot logs' limit: 1,024 keys by default. */
const USUAL_PARTITIONS = 256;
const SWEPT_BYTES = 1 << 20;
/** A context takes some dozen bytes. Beside more than a page of values, that is not worth a rewrite. */
export const STRIPPED_BYTES_MAX = 4096;

interface StoredContextsDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly store: Pick<Store, 'scan' | 'hasBacklog'>;
  readonly strippedBytesMax?: number | undefined;
  readonly dotLogs: Pick<DotLogs, 'slotsMax'>;
}

/** A scan of the partition for keys that are not listed. It expects `left` more. */
interface Sweep {
  lastKey: ObjectKey | undefined;
  left: number;
}

/**
 * The keys of a replica that are stored with a context, because the causal clock lacks some of its dots: the
 * non-stripped keys of DottedDB. Once the clock has caught up, they are written again without it.
 *
 * A large key is not: it keeps its context until its next change, and only stops being counted. A stored key means its
 * context together with the clock, so a context that the clock covers changes nothing.
 *
 * A full comparison leaves a context with every key. So only some are listed in memory, and a sweep finds the others.
 */
export class StoredContexts {
  private keys: Set<ObjectKey> | undefined;
  /** How often a key could not be listed, since the last sweep began. */
  private unlisted = 0;
  private sweep: Sweep | undefined;
  /** For each peer whose full comparison is under way, when it counts as abandoned. */
  private pinnedUntilMs: Map<NodeId, number> | undefined;
  private shrunkContexts = 0;

  constructor(
    private readonly replica: ReplicaKeys,
    private readonly deps: StoredContextsDeps,
  ) {}

  /** An estimate while some are not listed, but never 0 then. */
  get count(): number {
    return (this.keys?.size ?? 0) + this.unlisted + (this.sweep?.left ?? 0);
  }

  /** Call it with each container that is scanned, or that is stored while the key has or had a context. */
  note(key: ObjectKey, stored: Container): void {
    if (this.isSettled(stored)) this.keys?.delete(key);
    else if ((this.keys?.size ?? 0) < this.deps.dotLogs.slotsMax / USUAL_PARTITIONS)
      this.keys = (this.keys ?? new Set<ObjectKey>()).add(key);
    else if (!this.keys?.has(key)) this.unlisted++;
  }

  private isSettled(stored: Container): boolean {
    return stored.context.length === 0 || (this.isLarge(stored) && isSubset(stored.context, this.replica.causalClock));
  }

  private isLarge({ siblings }: Container): boolean {
    return versionBytes(siblings) > (this.deps.strippedBytesMax ?? STRIPPED_BYTES_MAX);
  }

  /**
   * Strips up to `limit` listed keys and as many others, round-robin, unless the store has a backlog. Returns how many
   * it checked.
   */
  strip(limit: number): number {
    if (this.arePinned || this.deps.store.hasBacklog) return 0;
    const listed = [...(this.keys ?? [])].slice(0, limit);
    for (const key of listed) this.stripKey(key);
    return listed.length + this.sweepNext(limit);
  }

  private sweepNext(limit: number): number {
    if (this.sweep === undefined) {
      if (this.unlisted === 0) return 0;
      this.sweep = { lastKey: undefined, left: this.unlisted };
      this.unlisted = 0;
    }
    const { sweep, deps, replica } = this;
    const found = deps.store.scan(replica.partition, sweep.lastKey, limit, SWEPT_BYTES);
    for (const { key } of found) {
      sweep.lastKey = key;
      if (!this.keys?.has(key) && this.stripKey(key)) sweep.left = Math.max(1, sweep.left - 1);
    }
    if (isLastPage(deps.store, replica.partition, found, limit)) this.sweep = undefined;
    return found.length;
  }

  /** Returns whether the key had a context. */
  private stripKey(key: ObjectKey): boolean {
    const { replica } = this;
    // The key leaves the list or moves to its end, so that it cannot block the others.
    this.keys?.delete(key);
    const stored = replica.container(key);
    if (stored.context.length === 0) return false;
    const stripped = strip(stored, replica.causalClock);
    if (stripped.context === stored.context || this.isLarge(stored)) this.note(key, stored);
    else replica.commit(key, stored, pendingChange(stripped));
    return true;
  }

  /**
   * Call it before each chunk of a full comparison is sent. In the end the peer adopts the clock of the first chunk
   * (rule adopt-clock-last). That may have a delete, but not yet a write which the delete covers: only the key's
   * context names that. So contexts do not shrink until all chunks are sent, even if the clock catches up with them.
   *
   * Returns how many have shrunk so far. If that changes between two chunks, the comparison must start over.
   */
  pin(peer: NodeId): number {
    this.pinnedUntilMs ??= new Map();
    this.pinnedUntilMs.set(peer, this.deps.clock.monotonicMs() + CONTEXT_PIN_MS);
    return this.shrunkContexts;
  }

  /** Call it once the last chunk has been read. */
  unpin(peer: NodeId): void {
    this.pinnedUntilMs?.delete(peer);
  }

  /** Keeps what `after` lacks of the context of `before`, while contexts must not shrink. */
  withPinned({ context }: Container, after: Container): Container {
    if (context.length === 0 || isSubset(context, after.context)) return after;
    if (this.arePinned) return { ...after, context: union(context, after.context) };
    this.shrunkContexts++;
    return after;
  }

  private get arePinned(): boolean {
    for (const [peer, untilMs] of this.pinnedUntilMs ?? []) {
      if (this.deps.clock.monotonicMs() < untilMs) return true;
      this.unpin(peer);
    }
    return false;
  }
}
