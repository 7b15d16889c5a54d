import { bufferOf } from '../../core/bytes.ts';
import type { Container } from '../../core/causality/container.ts';
import type { ObjectKey, Partition } from '../../core/ids.ts';
import { memoized } from '../../core/memoized.ts';
import { PAGED_TYPE } from '../../core/pages/head.ts';
import type { PageReference } from '../../core/pages/page.ts';
import { isPageKey, ownerKeyOf, pageKeyOf, pageNameIn } from '../../core/pages/page-keys.ts';
import { isLinearizable } from '../../core/versions/encoded-version.ts';
import { pagedHeadIn } from '../../core/versions/version.ts';
import type { Store } from '../../platform/contracts/ports.ts';
import { decodeStored } from '../../replication/replica/partition/record-errors.ts';
import { pageIn } from '../collections/pages/page-store.ts';
import { referencesOfHead, referencesOfPage } from '../collections/tree/page-format.ts';

/** The pages of a key that are stored with all their descendants, each with the complete pages that refer to it. */
type CompletePages = Map<string, string[]>;

type Finding = 'complete' | 'incomplete' | 'unfinished';

/** The least that a read costs, in bytes. */
const READ_BYTES = 1024;

/**
 * Finds the paged values of a partition that lack pages on this node, as they may on an owner that is behind (rule
 * pages-before-head).
 *
 * It works in steps while the store changes, and must be told of each change. Whenever it {@link PageAudit.isFinished},
 * its result holds for the store at that moment. A change costs only the pages that are new, or above a deleted one.
 */
export class PageAudit {
  readonly incomplete = new Set<ObjectKey>();
  private readonly paged = new Set<ObjectKey>();
  private readonly due = new Set<ObjectKey>();
  /** Only for the key that is being checked, and for those that have changed since their first check began. */
  private readonly completePages = new Map<ObjectKey, CompletePages>();
  private readonly changing = new Set<ObjectKey>();
  private bytesLeft = 0;

  constructor(
    private readonly store: Pick<Store, 'read'>,
    private readonly partition: Partition,
  ) {}

  get isFinished(): boolean {
    return this.due.size === 0;
  }

  /** To be called with each object that is copied. Searching the bytes is much cheaper than decoding them. */
  onCopied(key: ObjectKey, object: Uint8Array | undefined): void {
    if (object === undefined || isPageKey(key) || !bufferOf(object).includes(PAGED_TYPE)) return;
    this.paged.add(key);
    this.due.add(key);
  }

  onChanged(key: ObjectKey): void {
    const owner = ownerKeyOf(key);
    if (!this.paged.has(owner)) return;
    const complete = this.completePages.get(owner);
    if (complete !== undefined || !this.due.has(owner)) this.changing.add(owner);
    if (complete !== undefined && isPageKey(key)) forget(complete, pageNameIn(key));
    this.due.add(owner);
  }

  /** Reads about so many bytes, and at least one further page. Errors: storage-failed. */
  advance(bytes: number): void {
    this.bytesLeft = bytes;
    for (const key of this.due) {
      const finding = this.checkKey(key);
      if (finding === 'unfinished') return;
      this.due.delete(key);
      if (finding === 'incomplete') this.incomplete.add(key);
      else this.incomplete.delete(key);
      if (!this.changing.has(key)) this.completePages.delete(key);
      if (this.bytesLeft <= 0) return;
    }
  }

  private checkKey(key: ObjectKey): Finding {
    const complete = memoized(this.completePages, key, (): CompletePages => new Map());
    const roots = (this.read(key)?.siblings ?? []).flatMap(({ version }) => {
      const head = isLinearizable(version) ? pagedHeadIn(version) : undefined;
      return head === undefined ? [] : referencesOfHead(head);
    });
    return this.checkPages(key, complete, roots);
  }

  private checkPages(key: ObjectKey, complete: CompletePages, references: readonly PageReference[]): Finding {
    let hasAdvanced = false;
    for (const { name } of references) {
      if (complete.has(name)) continue;
      if (hasAdvanced && this.bytesLeft <= 0) return 'unfinished';
      const stored = this.read(pageKeyOf(key, name));
      const page = stored && pageIn(stored);
      if (page === undefined) return 'incomplete';
      const children = referencesOfPage({ name, bytes: page.bytes });
      const finding = this.checkPages(key, complete, children);
      if (finding !== 'complete') return finding;
      for (const child of children) complete.get(child.name)?.push(name);
      complete.set(name, []);
      hasAdvanced = true;
    }
    return 'complete';
  }

  private read(key: ObjectKey): Container | undefined {
    const object = this.store.read(this.partition, key);
    this.bytesLeft -= READ_BYTES + (object?.length ?? 0);
    return object && decodeStored(this.partition, object);
  }
}

/** A page that has changed must be checked again, and so must all pages above it. */
function forget(complete: CompletePages, name: string): void {
  const parents = complete.get(name) ?? [];
  complete.delete(name);
  for (const parent of parents) forget(complete, parent);
}
