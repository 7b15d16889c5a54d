import { tryDecode } from '../../../core/bytes.ts';
import { type Container, versionBytes } from '../../../core/causality/container.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { ObjectKey, Partition } from '../../../core/ids.ts';
import { liveBytesOfHead, totalsOfHead } from '../../../core/pages/head.ts';
import { isPageKey, ownerKeyOf } from '../../../core/pages/page-keys.ts';
import { isLinearizable } from '../../../core/versions/encoded-version.ts';
import { pagedHeadIn } from '../../../core/versions/version.ts';

/** Beyond this, the oldest key is forgotten. It is found again when its partition is scanned. */
const KEYS_MAX = 50_000;

export interface SweepCandidate {
  readonly partition: Partition;
  readonly key: ObjectKey;
  /** An estimate of the bytes in its unreachable pages, which errs upwards. */
  garbageBytes: number;
}

/** Notes which paged keys may have pages that nothing refers to any more, as this node's replicas change. */
export class SweepBacklog {
  private readonly candidates = new Map<ObjectKey, SweepCandidate>();
  private grown = new Set<SweepCandidate>();
  /** Those whose garbage was too little for a sweep. */
  private readonly deferred = new Set<SweepCandidate>();

  /** `onGrown` is called when {@link SweepBacklog.takeGrown} has something to return again. */
  constructor(private readonly onGrown: () => void) {}

  changed(partition: Partition, key: ObjectKey, before: Container, after: Container): void {
    if (isPageKey(key))
      return this.add(partition, ownerKeyOf(key), versionBytes(after.siblings) - versionBytes(before.siblings));
    const had = totalsIn(before.siblings[0]);
    if (had === undefined) return;
    const has = totalsIn(after.siblings[0]);
    const dropped = has?.generation === had.generation ? had.bytes - has.bytes : had.bytes;
    if (dropped > 0) this.add(partition, key, dropped);
  }

  /** Estimates do not survive a restart, so each page that a scan finds counts as possible garbage. */
  onScanned(partition: Partition, key: ObjectKey, { siblings }: Container): void {
    if (isPageKey(key)) this.add(partition, ownerKeyOf(key), versionBytes(siblings));
  }

  /** The keys whose estimate has grown since the last call. */
  takeGrown(): ReadonlySet<SweepCandidate> {
    const { grown } = this;
    this.grown = new Set();
    return grown;
  }

  get hasDeferred(): boolean {
    return this.deferred.size > 0;
  }

  defer(candidate: SweepCandidate): void {
    if (this.candidates.get(candidate.key) === candidate) this.deferred.add(candidate);
  }

  /** Makes {@link SweepBacklog.takeGrown} return the deferred keys too. */
  resumeDeferred(): void {
    for (const candidate of this.deferred) this.grown.add(candidate);
    this.deferred.clear();
  }

  /** Begins a new estimate for the key. */
  forget(candidate: SweepCandidate): void {
    if (this.candidates.get(candidate.key) === candidate) this.candidates.delete(candidate.key);
    this.grown.delete(candidate);
    this.deferred.delete(candidate);
  }

  add(partition: Partition, key: ObjectKey, bytes: number): void {
    let candidate = this.candidates.get(key);
    if (bytes <= 0) {
      // Another owner may delete pages that were never counted here, so the estimate could reach 0 too early.
      // At 1 or more, it still causes a sweep of a key whose value was deleted.
      if (candidate !== undefined) candidate.garbageBytes = Math.max(1, candidate.garbageBytes + bytes);
      return;
    }
    if (candidate === undefined) {
      const [oldest] = this.candidates.size < KEYS_MAX ? [] : this.candidates.values();
      if (oldest !== undefined) this.forget(oldest);
      candidate = { partition, key, garbageBytes: 0 };
      this.candidates.set(key, candidate);
    }
    candidate.garbageBytes += bytes;
    const wasEmpty = this.grown.size === 0;
    this.grown.add(candidate);
    if (wasEmpty) this.onGrown();
  }
}

/** Undefined unless the version is paged, and its head is readable. */
export function totalsIn(
  version: Sibling | undefined,
): { readonly generation: string; readonly bytes: number } | undefined {
  const head = version !== undefined && isLinearizable(version.version) ? pagedHeadIn(version.version) : undefined;
  return head && tryDecode(() => ({ generation: totalsOfHead(head).generation, bytes: liveBytesOfHead(head) }));
}
