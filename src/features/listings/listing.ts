import { bucketOf, keyOf, type ObjectKey, objectKey } from '../../core/ids.ts';
import { keyRange } from '../../core/key-range.ts';
import { sum } from '../../core/lists.ts';
import type { QuorumLevel } from '../../core/quorum/quorum-spec.ts';
import { sharedPartitionKey } from '../../core/ring/partition-key.ts';
import { pagedHeadIn } from '../../core/versions/version.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { KeyApi, ListedEntry, ListKeysRequest, ListKeysResult } from '../../replication/coordinator/api.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import { missedConversion, requireClientView } from '../../replication/coordinator/outdated-view.ts';
import { contextOfRead, visibleSiblings } from '../../replication/coordinator/visible-siblings.ts';
import type { MembershipView } from '../../replication/membership/membership-view.ts';
import { checkNotDeleting } from '../../replication/replica/deleted-buckets.ts';
import { withoutHeads } from '../collections/pages/whole-value.ts';
import { openListCursor, sealListCursor } from './cursors.ts';
import { type Found, KeySearch, type ListingDeps } from './key-search.ts';
import type { ListedKey, Position } from './list-request.ts';
import { listedBytes, PAGE_BYTES } from './page-values.ts';
import { chooseTraversal } from './traversal/choose-traversal.ts';

/** Maximum number of concurrent reads of keys on which owners differ: their values may be large. */
const READS_MAX = 16;
/** While a page stays short, each round asks for this many times the last one's keys in addition, up to the maximum. */
const GROWTH = 4;
const SPARE_KEYS_MAX = 1000;

/**
 * Lists keys in byte order, its reverse, or partition by partition, merged from `r` live owners of each partition. Keys
 * on which they differ get a quorum read: one owner may have missed the write, or the other the delete. So does a paged
 * value that is to be shown: the pages of one owner's version may be gone.
 */
export async function listKeys(
  deps: ListingDeps,
  keys: Pick<KeyApi, 'get'>,
  request: ListKeysRequest,
): Promise<ListKeysResult> {
  const { bucket, cursor, limit } = request;
  const view = requireClientView(deps);
  const macOf = deps.tokenMac(view);
  const range = keyRange(bucket, request);
  const partitionKey = sharedPartitionKey(range);
  const traversal = chooseTraversal(deps, view, request, range, partitionKey && deps.partitionOf(partitionKey));
  const start = traversal.startAt(cursor === undefined ? undefined : openListCursor(request, cursor, macOf));
  checkNotDeleting(view.state, bucket);
  const search = new KeySearch(deps, view, request, traversal, partitionKey);
  const page = new ListedPage(deps, view, keys, search, request);
  // Within one partition key, it costs little to find out whether another key follows.
  if (start !== undefined) await page.fill(start, partitionKey === undefined ? limit : limit + 1);
  const last = page.entries.length > limit ? page.entries[limit - 1] : undefined;
  const next = last === undefined ? page.next : traversal.after(objectKey(bucket, last.key));
  return {
    entries: page.entries.slice(0, limit),
    cursor: next && sealListCursor(request, traversal.forCursor(next), macOf),
    ...(next?.partition !== undefined && { nextPartition: next.partition }),
    isComplete: page.isComplete,
    ...(page.isDegraded && { isDegraded: true }),
    ...(request.explain === true && { explanation: search.explain(view) }),
  };
}

/** Collects the entries of one response, in rounds: each finds some keys, and reads those on which owners differ. */
class ListedPage {
  readonly entries: ListedEntry[] = [];
  next: Position | undefined;
  isComplete = true;
  isDegraded = false;
  private bytes = 0;
  private hasUnread = false;

  constructor(
    private readonly deps: ListingDeps,
    private readonly view: MembershipView,
    private readonly keys: Pick<KeyApi, 'get'>,
    private readonly search: KeySearch,
    private readonly request: ListKeysRequest,
  ) {}

  /** Continues until there are `count` entries, the range has ended, or the time or bytes are used up. */
  async fill(start: Position, count: number): Promise<void> {
    const { search, entries } = this;
    await this.take(await search.firstPage(start, count), count);
    let spare = 0;
    // Owners stop short of the limit of bytes, and another round may bring as many again.
    while (this.next !== undefined && entries.length < count && this.bytes < PAGE_BYTES / 2 && !search.isLate) {
      if (this.isFull && this.hasUnread) return;
      const limit = count - entries.length + spare;
      spare = Math.min(GROWTH * limit, SPARE_KEYS_MAX);
      const found = await search.findPage(this.next, limit);
      if (found === undefined) return;
      const hasFewerOwners = (this.isComplete && !found.isComplete) || (found.isDegraded && !this.isDegraded);
      // These owners have had less time. The next request gives them all of it.
      if (hasFewerOwners && (search.isLate || this.isFull)) return;
      await this.take(found, count);
    }
  }

  /** The rest only looks ahead. If that fails, the page has a cursor, and is as good as before. */
  private get isFull(): boolean {
    return this.entries.length >= this.request.limit;
  }

  private async take(found: Found, count: number): Promise<void> {
    const { search } = this;
    const { tickBudget } = this.deps;
    const isRequired = search.quorum.kind === 'required';
    this.isComplete &&= found.isComplete;
    this.isDegraded ||= found.isDegraded;
    const mayRead = found.isComplete || !isRequired;
    const toRead = found.entries.filter((one) => this.mustRead(one) || (mayRead && found.divergent.has(one.key)));
    let reads: Reads = new Map();
    let taken: ListedKey | undefined;
    for (const entry of found.entries) {
      if (this.entries.length === count) return this.endAfter(taken);
      // Owners list such a key without its value, so their limit of bytes has not counted it.
      if (entry.dot !== undefined && this.bytes >= PAGE_BYTES) return this.endAfter(taken);
      if (tickBudget.isSpentAfter(this.entries.length)) await tickBudget.nextStep();
      if (entry === toRead[0]) reads = await this.readAll(toRead.splice(0, READS_MAX), found);
      const read = reads.get(entry.key);
      if (read === undefined && reads.has(entry.key)) {
        // Keys that there was no time to read are left to the next page, unless this one would then make no progress.
        if (search.isLate && !this.hasUnread && (taken ?? this.next) !== undefined) return this.endAfter(taken);
        this.hasUnread = true;
        if (this.isFull) return this.endAfter(taken);
        if (isRequired) this.isComplete = false;
        else this.isDegraded = true;
      }
      this.add(entry, read);
      taken = entry;
    }
    this.next = found.next;
  }

  /** Without an entry, the page ends where the last round has. */
  private endAfter(entry: ListedKey | undefined): void {
    if (entry !== undefined) this.next = this.search.traversal.after(entry.key);
  }

  private add(entry: ListedKey, found: ListedEntry['found']): void {
    const { values, order } = this.request;
    if (found === undefined ? this.mustRead(entry) : found.siblings.length === 0) return;
    if (entry.container !== undefined) this.bytes += listedBytes(entry.container, values === true);
    else if (values) this.bytes += sum(found?.siblings.map(({ value }) => value.length) ?? []);
    const listed =
      found === undefined
        ? listedEntry(this.deps, this.view, entry)
        : { key: keyOf(entry.key), ...(values && { found }) };
    // Its value has expired since the owners' scan, or by this node's clock.
    if (listed.found?.siblings.length === 0) return;
    // A copy by spreading took 7 % of a scan.
    if (order === 'partition') Object.assign(listed, { partition: this.deps.partitionOf(entry.key) });
    this.entries.push(listed);
  }

  /** Reads nothing after the deadline, or after a failure unless the quorum is required. */
  private async readAll(entries: readonly ListedKey[], { divergent }: Found): Promise<Reads> {
    const { quorum, leftMs } = this.search;
    const valueBytes = this.request.values === true ? this.deps.valueBytes : undefined;
    const hasEnded = leftMs < 1 || (this.hasUnread && quorum.kind === 'preferred');
    const reads = entries.map(async ({ key }) => {
      const r = divergent.get(key) ?? quorum.level;
      return [key, hasEnded ? undefined : await readFrom(this.keys, key, r, leftMs, valueBytes)] as const;
    });
    return new Map(await Promise.all(reads));
  }

  /** Whether the entry lacks its value: only witnesses have listed the key, it is locked, or the value has pages. */
  private mustRead(entry: ListedKey): boolean {
    if (entry.dot !== undefined) return true;
    return this.request.values === true && !this.search.isEventual && hasPagedValue(entry);
  }
}

/** Undefined for a key that could not be read. */
type Reads = ReadonlyMap<ObjectKey, ListedEntry['found']>;

const hasPagedValue = ({ container }: ListedKey): boolean =>
  container?.siblings.some(({ version }) => pagedHeadIn(version) !== undefined) === true;

/** Undefined if too few owners respond. Without `valueBytes`, it reads no pages. */
async function readFrom(
  keys: Pick<KeyApi, 'get'>,
  key: ObjectKey,
  r: QuorumLevel,
  timeoutMs: number,
  valueBytes: number | undefined,
): Promise<ListedEntry['found']> {
  try {
    const found = await keys.get({ bucket: bucketOf(key), key: keyOf(key), timeoutMs, r, sloppy: false, paged: true });
    return await withoutHeads(found, valueBytes);
  } catch (error) {
    if (error instanceof StoreError) return undefined;
    throw error;
  }
}

export function listedEntry(deps: CoordinatorDeps, view: MembershipView, { key, container }: ListedKey): ListedEntry {
  if (container === undefined) return { key: keyOf(key) };
  const error = missedConversion(deps, view, key, container);
  if (error !== undefined) throw error;
  const siblings = visibleSiblings(deps, key, container.siblings);
  // Writes to linearizable buckets have no context.
  const hasFencingToken = siblings[0]?.fencingToken !== undefined;
  const token = hasFencingToken ? '' : contextOfRead(deps, view, key, container, siblings);
  return { key: keyOf(key), found: { context: token, siblings } };
}
