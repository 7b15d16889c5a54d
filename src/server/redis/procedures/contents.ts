/** What a procedure writes to a key: a value that it has computed, or a copy of another key's. */

import { UNLIMITED } from '../../../core/cluster/bucket-properties.ts';
import { totalsOfHead } from '../../../core/pages/head.ts';
import { NO_PAGES } from '../../../core/pages/page.ts';
import { decodeHead, encodeHead, nameInGeneration } from '../../../features/collections/tree/page-format.ts';
import { plainValue } from '../../../features/collections/types/json-form.ts';
import { isLarge, pagedValue } from '../../../features/collections/types/stored-value.ts';
import type { StoredValue, Value } from '../../../features/collections/types/value.ts';
import type { SiblingView, WriteRequest } from '../../../replication/coordinator/api.ts';

export interface Content extends StoredValue, Pick<WriteRequest, 'staged' | 'ttlMs'> {
  readonly meta: SiblingView['meta'];
}

export class Contents {
  constructor(private readonly newPageId: () => string) {}

  /**
   * `base`: the value that this one was derived from, and whose pages it shares. It must be written in place of that one,
   * with compare-and-set. Errors: MissingPages.
   */
  of(value: Value, base?: SiblingView): Content {
    const expiry = base === undefined ? {} : { ttlMs: base.expiresMs ?? UNLIMITED };
    const wasPaged = base?.pages !== undefined;
    if (value.type === 'string' || !isLarge(value, wasPaged)) return { ...plainValue(value), meta: [], ...expiry };
    const generation = wasPaged ? totalsOfHead(base.value).generation : this.newPageId();
    const { pages, ...head } = pagedValue(value, generation, this.newPageId);
    const bytes = pages.reduce((sum, page) => sum + page.bytes.length, 0);
    const isShrinking = wasPaged && totalsOfHead(head.value).contentBytes < totalsOfHead(base.value).contentBytes;
    return { ...head, meta: [], ...expiry, staged: { batches: [pages], bytes, isShrinking } };
  }

  /** Pages belong to one key, so a copy takes time in proportion to its size. */
  copyOf({ value, contentType, meta, expiresMs, pages }: SiblingView): Content {
    const content = { value, contentType, meta, ttlMs: expiresMs ?? UNLIMITED };
    if (pages === undefined) return content;
    const generation = this.newPageId();
    const head = decodeHead(value, NO_PAGES);
    const batches = {
      async *[Symbol.asyncIterator]() {
        const release = pages.hold(value);
        try {
          for await (const some of pages.walk(value, () => true))
            yield some.map(({ name, bytes }) => ({ name: nameInGeneration(name, generation), bytes }));
        } finally {
          release();
        }
      },
    };
    const bytes = head.trees.reduce((sum, tree) => sum + tree.bytes, 0);
    return { ...content, value: encodeHead({ ...head, generation }, this.newPageId).value, staged: { batches, bytes } };
  }
}
