import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { type Container, dotsOf, replaceCovered } from '../../../core/causality/container.ts';
import type { Actor, Dot } from '../../../core/causality/dot.ts';
import { dotSetOf, union } from '../../../core/causality/dot-set.ts';
import type { Siblings } from '../../../core/causality/sibling-list.ts';
import type { ObjectKey, Partition } from '../../../core/ids.ts';
import type { Page } from '../../../core/pages/page.ts';
import { pageKeyOf } from '../../../core/pages/page-keys.ts';
import { pendingChange } from '../../../core/reduction/reconcile.ts';
import { contentBytes } from '../../../core/versions/sibling-stats.ts';
import { decodeVersion, encodeVersion, NO_CONTENT } from '../../../core/versions/version.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Sequence, SpaceClaim } from '../../../platform/contracts/ports.ts';
import type { CoordinatorDeps } from '../../../replication/coordinator/coordinator-deps.ts';
import { checkNotDeleted } from '../../../replication/replica/deleted-buckets.ts';
import type { KeyAddress } from '../../../replication/replica/messages/key-address.ts';
import { checkBackpressure } from '../../../replication/replica/preconditions.ts';
import { isGrowth } from '../../../replication/replica/writes/capacity-guard.ts';
import { type Ballot, readBallot, writeBallot } from '../../linearizable/paxos/ballot.ts';

/** Decides how much of a disk's reserve the pages may use. */
export type PageClaim = Extract<SpaceClaim, 'copying' | 'growing' | 'replacing'>;

/** The claim of the pages that a change of their head needs. */
export function pageClaimOf(before: Siblings, after: Siblings): PageClaim {
  if (isGrowth(before, after)) return 'growing';
  return contentBytes(after) < contentBytes(before) ? 'copying' : 'replacing';
}

export interface NewPages {
  readonly pages: readonly Page[];
  /** Only a version with at most this ballot can be the first to refer to the pages (rule sweep-older-pages). */
  readonly birth: Ballot;
  readonly claim: PageClaim;
}

interface PageChange {
  readonly name: string;
  readonly dot: Dot;
  /** Without siblings for a delete. */
  readonly container: Container;
}

/** What an owner has done to the pages of one key, and the other owners must merge. */
export interface PageChanges extends KeyAddress {
  readonly changes: readonly PageChange[];
  readonly claim: PageClaim;
}

/** About what the record of a page has beside its content and its owner's key: name, dot, timestamp and birth. */
const RECORD_BYTES = 64;

/** This node's copies of pages. Each is written once and deleted once, by ordinary writes with dots of their own. */
export class PageStore {
  constructor(private readonly deps: CoordinatorDeps) {}

  /** Undefined also if the record is damaged: other owners have the page, and it is restored like any record. */
  read(partition: Partition, owner: ObjectKey, name: string): Uint8Array | undefined {
    try {
      return pageIn(this.deps.replicas.of(partition).container(pageKeyOf(owner, name)))?.bytes;
    } catch (error) {
      if (error instanceof StoreError) return undefined;
      throw error;
    }
  }

  /** Stores new pages, and returns what the other owners need. Errors: conflict, not-ready, overloaded, disk-full. */
  create(address: KeyAddress, { pages, birth, claim }: NewPages): PageChanges {
    const actor = this.actorFor(address);
    this.requireSpace(address.key, pages, claim);
    const changes = pages.map((page) => this.write(address, actor, page.name, this.versionOf(page, birth)));
    return { ...address, changes, claim };
  }

  /** Deletes pages, and returns what the other owners need. Errors: conflict, not-ready, overloaded. */
  delete(address: KeyAddress, names: readonly string[]): PageChanges {
    const actor = this.actorFor(address);
    const replica = this.deps.replicas.of(address.partition);
    // Another owner may have swept the key as well.
    const stored = names.filter((name) => replica.container(pageKeyOf(address.key, name)).siblings.length > 0);
    return { ...address, changes: stored.map((name) => this.write(address, actor, name, undefined)), claim: 'copying' };
  }

  /** Merges another owner's changes. Errors: as {@link PageStore.create}, and storage-failed. */
  merge({ epoch, partition, key: owner, changes, claim }: PageChanges): Sequence {
    const { replicas, admit, store } = this.deps;
    const versions = changes.flatMap(({ container }) => container.siblings.map(({ version }) => ({ bytes: version })));
    this.requireSpace(owner, versions, claim);
    for (const { name, dot, container } of changes) {
      const key = pageKeyOf(owner, name);
      admit('replicate', { epoch, partition, key, dots: [dot], container });
      const replica = replicas.of(partition);
      replica.merge(key, replica.container(key), container, [dot], 'unlimited');
    }
    return store.lastSequence;
  }

  private write(
    { partition, key: owner }: KeyAddress,
    actor: Actor,
    name: string,
    version: Uint8Array | undefined,
  ): PageChange {
    const replica = this.deps.replicas.of(partition);
    const key = pageKeyOf(owner, name);
    const before = replica.container(key);
    const dot = { actor, counter: replica.lastOwnCounter(actor) + 1 };
    const siblings = version === undefined ? [] : [{ dot, version }];
    const covered = dotsOf(before);
    replica.commit(key, before, pendingChange(replaceCovered(before, replica.causalClock, covered, siblings), [dot]));
    return { name, dot, container: { siblings, context: union(covered, dotSetOf([dot])) } };
  }

  private versionOf({ bytes }: Page, birth: Ballot): Uint8Array {
    writeBallot(out.reset(), birth);
    const head = { timestamp: this.deps.hlc.last, expiresMs: undefined, isTombstone: false, receipts: [] };
    return encodeVersion({ ...head, ...NO_CONTENT, value: out.raw(bytes).view() });
  }

  private actorFor(address: KeyAddress): Actor {
    const { replicas, servingState, store, currentView } = this.deps;
    replicas.ownership.check(address);
    checkNotDeleted(currentView(), address);
    checkBackpressure(store);
    const actor = servingState.actorOf(address.partition);
    if (actor !== undefined) return actor;
    throw new StoreError('not-ready', servingState.notReadyReason(address.partition), { retryable: true });
  }

  /** Each page is a record, which the store rounds up to whole blocks. Errors: disk-full. */
  requireSpace(owner: ObjectKey, pages: readonly Pick<Page, 'bytes'>[], claim: PageClaim): void {
    const sizes = pages.map(({ bytes }) => RECORD_BYTES + owner.length + bytes.length);
    if (sizes.length > 0) this.deps.replicas.capacity.requireSpace(sizes, claim);
  }
}

const out = new ByteWriter();

/** If two owners have staged the same page, it has two siblings with equal content, and either will do. Errors: DecodeError. */
export function pageIn({
  siblings: [first],
}: Container): { readonly birth: Ballot; readonly bytes: Uint8Array } | undefined {
  if (first === undefined) return undefined;
  const source = new ByteReader(decodeVersion(first.version, 0).value);
  return { birth: readBallot(source), bytes: source.rest() };
}
