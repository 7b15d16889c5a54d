import type { MemberNumber, ObjectKey } from '../../../core/ids.ts';
import type { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock, Logger, Sequence } from '../../../platform/contracts/ports.ts';
import { hintKey } from './hint-format.ts';

/** A hint that cannot be read for this long is damaged: an intermittent disk error has passed by then. */
const UNREADABLE_MS = 60_000;
const RECHECK_MS = 1000;
const RECHECKED_MAX = 100;
/** Further ones are only counted: a failing disk must not fill the log. */
const LOGGED_MAX = 100;

export const HINT_SET_ASIDE = 'a hint cannot be read: its write cannot be delivered to the owner';

/** Names a hint in one of its states. */
export interface HintState {
  readonly target: MemberNumber;
  readonly key: ObjectKey;
  /** Changes whenever the hint does. */
  readonly sequence: Sequence;
}

/** Unreadable hints. Each may be the only copy of an acknowledged write, so it is logged, counted and retried. */
export class DamagedHints {
  /** For each key the targets, with the sequence of the hint's last change. */
  private readonly keys = new Map<ObjectKey, Map<MemberNumber, Sequence>>();
  count = 0;
  private logged = 0;
  private lastFoundMs = 0;
  private recheckAtMs = 0;

  constructor(
    private readonly clock: Clock,
    private readonly logger: Logger,
  ) {}

  /** Whether some were found so recently that they may still become readable. */
  get mayBeReadLater(): boolean {
    return this.count > 0 && this.clock.monotonicMs() - this.lastFoundMs < UNREADABLE_MS;
  }

  has(target: MemberNumber, key: ObjectKey): boolean {
    return this.keys.get(key)?.has(target) === true;
  }

  hasAny(key: ObjectKey): boolean {
    return this.keys.has(key);
  }

  /** The keys that have an unreadable hint. */
  list(): Iterable<ObjectKey> {
    return this.keys.keys();
  }

  note(target: MemberNumber, key: ObjectKey, sequence: Sequence, error: StoreError): void {
    const targets = this.keys.get(key) ?? new Map<MemberNumber, Sequence>();
    this.keys.set(key, targets.set(target, sequence));
    this.count++;
    this.lastFoundMs = this.clock.monotonicMs();
    this.recheckAtMs = Math.max(this.recheckAtMs, this.lastFoundMs + RECHECK_MS);
    if (this.logged++ < LOGGED_MAX)
      this.logger.error({ record: hintKey(target, key), reason: error.message }, HINT_SET_ASIDE);
  }

  markRepaired(target: MemberNumber, key: ObjectKey): void {
    const targets = this.keys.get(key);
    if (targets?.delete(target) !== true) return;
    if (targets.size === 0) this.keys.delete(key);
    this.count--;
    if (this.logged <= LOGGED_MAX)
      this.logger.warn({ record: hintKey(target, key) }, 'a previously unreadable hint is readable again');
  }

  /** Forgets the hints of all keys with this prefix, and returns them. */
  takeAll(prefix: ObjectKey): readonly Omit<HintState, 'sequence'>[] {
    const taken = [...this.keys].filter(([key]) => key.startsWith(prefix));
    for (const [key, targets] of taken) {
      this.keys.delete(key);
      this.count -= targets.size;
    }
    return taken.flatMap(([key, targets]) => Array.from(targets.keys(), (target) => ({ target, key })));
  }

  due(): readonly HintState[] {
    const nowMs = this.clock.monotonicMs();
    if (this.count === 0 || nowMs < this.recheckAtMs) return [];
    this.recheckAtMs = nowMs + RECHECK_MS;
    const due: HintState[] = [];
    let left = Math.min(RECHECKED_MAX, this.keys.size);
    for (const [key, targets] of this.keys) {
      if (left-- === 0) break;
      // Moves the key to the end, for round-robin.
      this.keys.delete(key);
      this.keys.set(key, targets);
      for (const [target, sequence] of targets) due.push({ target, key, sequence });
    }
    return due;
  }
}
