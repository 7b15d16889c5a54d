import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { Paging } from '../../../core/key-change.ts';
import { pagedHeadIn } from '../../../core/kinds/version.ts';
import type { Page, PageSource } from '../../../core/pages/page.ts';
import { referencesOfHead, referencesOfPage } from '../../collections/tree/page-format.ts';

/** The pages that the updates of one ballot have made. Later updates of that ballot read them here. */
export class NewPages implements PageSource {
  private readonly made = new Map<string, Uint8Array>();
  private readonly stored = new Set<string>();

  constructor(private readonly older: Paging['pages']) {}

  read(name: string): Uint8Array {
    return this.made.get(name) ?? this.older.read(name);
  }

  isShortOfSpace(): boolean {
    return this.older.isShortOfSpace?.() === true;
  }

  add(pages: readonly Page[]): void {
    for (const { name, bytes } of pages) this.made.set(name, bytes);
  }

  /** The pages that must be stored before these versions leave the proposer. Others were replaced in the same round. */
  unstoredOf(versions: readonly (Sibling | undefined)[]): readonly Page[] {
    if (this.made.size === 0) return [];
    const found = new Map<string, Page>();
    const waiting = versions.flatMap((one) => {
      const head = one && pagedHeadIn(one.version);
      return head === undefined ? [] : referencesOfHead(head);
    });
    for (const { name } of waiting) {
      const bytes = this.made.get(name);
      if (bytes === undefined || this.stored.has(name) || found.has(name)) continue;
      found.set(name, { name, bytes });
      waiting.push(...referencesOfPage({ name, bytes }));
    }
    return [...found.values()];
  }

  onStored(pages: readonly Page[]): void {
    for (const { name } of pages) this.stored.add(name);
  }
}
