/** Lists of pages in messages. */
import { type ByteReader, type ByteWriter, readList } from '../../../core/bytes.ts';
import type { Page } from '../../../core/pages/page.ts';

/** A message ends with the page that reaches this size, so that it does not hold up its connection for long. */
const MESSAGE_BYTES = 512 * 1024;

/** Splits pages into lists that fit into one message each. It takes no page before that is needed. */
export function* inMessages(pages: Iterable<Page>): Generator<readonly Page[], void> {
  let [some, bytes]: [Page[], number] = [[], 0];
  for (const page of pages) {
    some.push(page);
    bytes += page.bytes.length;
    if (bytes < MESSAGE_BYTES) continue;
    yield some;
    [some, bytes] = [[], 0];
  }
  if (some.length > 0) yield some;
}

export function writePages(out: ByteWriter, pages: readonly Page[]): void {
  out.varint(pages.length);
  for (const { name, bytes } of pages) out.string(name).bytes(bytes);
}

/** Copies the bytes, since the buffer of a message is reused. */
export const readPages = (source: ByteReader): readonly Page[] =>
  readList(source, () => ({ name: source.string(), bytes: new Uint8Array(source.bytes()) }));
