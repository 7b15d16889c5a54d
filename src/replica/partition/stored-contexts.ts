import type { Clock } from '../../contracts/ports.ts';
import { type Container, strip } from '../../core/causality/container.ts';
import { isSubset, union } from '../../core/causality/dot-set.ts';
import type { NodeId, ObjectKey } from '../../core/ids.ts';
import type { ReplicaKeys } from './replica-keys.ts';

/** In a full comparison, the peer requests the next chunk long before this, unless its disk is slow. */
const CONTEXT_PIN_MS = 10_000;

/**
 * The keys of a replica that are stored with a context, because the causal clock lacks some of its dots: the
 * non-stripped keys of DottedDB. Once the clock has caught up, they are written again without it.
 */
export class StoredContexts {
  private keys: Set<ObjectKey> | undefined;
  /** For each peer whose full comparison is under way, when it counts as abandoned. */
  private pinnedUntilMs: Map<NodeId, number> | undefined;
  private shrunkContexts = 0;

  constructor(
    private readonly replica: ReplicaKeys,
    private readonly clock: Pick<Clock, 'monotonicMs'>,
  ) {}

  get count(): number {
    return this.keys?.size ?? 0;
  }

  has(key: ObjectKey): boolean {
    return this.keys?.has(key) === true;
  }

  /** Call it with each container that is stored or scanned. */
  note(key: ObjectKey, { context }: Container): void {
    if (context.length === 0) this.keys?.delete(key);
    else this.keys = (this.keys ?? new Set<ObjectKey>()).add(key);
  }

  /** Strips the contexts of up to `limit` keys, round-robin, after the clock has grown. Returns how many it checked. */
  strip(limit: number): number {
    if (this.arePinned) return 0;
    const { causalClock } = this.replica;
    const checked = Math.min(limit, this.count);
    let left = checked;
    for (const key of this.keys ?? []) {
      if (left-- === 0) break;
      // The key leaves the set or moves to its end, so that it cannot block the others.
      this.keys?.delete(key);
      const stored = this.replica.container(key);
      const stripped = strip(stored, causalClock);
      if (stripped.context !== stored.context)
        this.replica.apply(key, stored, this.replica.reduceAndMark(key, stripped), []);
      else this.note(key, stored);
    }
    return checked;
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
    this.pinnedUntilMs.set(peer, this.clock.monotonicMs() + CONTEXT_PIN_MS);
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
      if (this.clock.monotonicMs() < untilMs) return true;
      this.unpin(peer);
    }
    return false;
  }
}
