import { plainValue } from '../../core/collections/json-form.ts';
import { valueIn } from '../../core/collections/stored-value.ts';
import { summaryOfHead } from '../../core/pages/page-format.ts';
import { StoreError } from '../../errors.ts';
import type { SiblingView } from '../api.ts';
import type { PageReader } from './page-reader.ts';

/** Any collection that was stored in one piece under the default limit can still be read in one. */
const WHOLE_BYTES_MIN = 1024 * 1024;

/** Replaces the head of a collection by its JSON. Errors: value-too-large, and those of {@link PageReader.fetch}. */
export async function wholeValue(head: SiblingView, pages: PageReader, valueBytes: number): Promise<SiblingView> {
  const { contentBytes } = summaryOfHead(head.value);
  const bytesMax = Math.max(WHOLE_BYTES_MIN, valueBytes);
  if (contentBytes > bytesMax) {
    const detail = `the collection has about ${contentBytes} bytes, and a response at most ${bytesMax}: read it with HSCAN, SSCAN, ZSCAN or LRANGE`;
    throw new StoreError('value-too-large', detail, { retryable: false });
  }
  return { ...head, ...(await pages.run(() => plainValue(valueIn(head, pages)))) };
}
