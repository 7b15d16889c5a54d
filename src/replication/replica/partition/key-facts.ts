import type { Actor } from '../../../core/causality/dot.ts';
import type { DotSet } from '../../../core/causality/dot-set.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import type { ObjectKey, Partition } from '../../../core/ids.ts';
import type { OwnerFacts } from '../../../core/reduction/reconcile.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { LwwProof } from '../expiry/lww-proof.ts';

export interface KeyFactsDeps {
  /** The timestamp up to which the key's bucket uses last-write-wins (LWW). */
  readonly lwwUntil: (key: ObjectKey) => Timestamp;
  readonly lwwProof: Pick<LwwProof, 'until' | 'request'>;
  /** The actor, unless this process has lost one of its writes. */
  readonly safeActor: () => Actor | undefined;
  /** The actor, if this node owns the partition and may write to it. */
  readonly writingActor: (partition: Partition) => Actor | undefined;
  /** The wall clock that most nodes agree on. */
  readonly nowMs: () => number;
  /** See {@link OwnerFacts.keepsWinners}. */
  readonly keepsWinners: (key: ObjectKey) => boolean;
  /** See {@link OwnerFacts.verifiesReplacements}. */
  readonly verifiesReplacements?: boolean | undefined;
}

interface Replica extends Pick<OwnerFacts, 'causalClock' | 'lastOwnCounter'> {
  readonly partition: Partition;
}

/** What this node knows about one key of a replica. A class, so that a merge allocates one object and no closures. */
export class KeyFacts implements OwnerFacts {
  constructor(
    private readonly replica: Replica,
    private readonly key: ObjectKey,
    private readonly deps: KeyFactsDeps,
  ) {}

  get causalClock(): DotSet {
    return this.replica.causalClock;
  }

  get verifiesReplacements(): boolean | undefined {
    return this.deps.verifiesReplacements;
  }

  lwwUntil(): Timestamp {
    return this.deps.lwwUntil(this.key);
  }

  provenLwwUntil(): Timestamp {
    return this.deps.lwwProof.until(this.key);
  }

  nowMs(): number {
    return this.deps.nowMs();
  }

  keepsWinners(): boolean {
    return this.deps.keepsWinners(this.key);
  }

  safeActor(): Actor | undefined {
    return this.deps.safeActor();
  }

  writingActor(): Actor | undefined {
    return this.deps.writingActor(this.replica.partition);
  }

  lastOwnCounter(actor: Actor): number {
    return this.replica.lastOwnCounter(actor);
  }
}

/** The failure of a merge that takes a write of this owner. It is left to a later sync. */
export const noActorYet = (): StoreError =>
  new StoreError('not-ready', 'this node has just started', { retryable: true });
