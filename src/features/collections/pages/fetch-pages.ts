/** The message `fetchPages`: names of pages. The reply has those that the receiver stores, as far as they fit. */

import { type ByteReader, ByteWriter, readList } from '../../../core/bytes.ts';
import type { Page } from '../../../core/pages/page.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { requireView } from '../../../replication/coordinator/coordinator-deps.ts';
import { askNodes } from '../../../replication/coordinator/driver/ask-nodes.ts';
import { type KeyAddress, readAddress, writeAddress } from '../../../replication/replica/messages/key-address.ts';
import { othersByPreference } from './owner-states.ts';
import type { PageDeps } from './page-deps.ts';
import { inMessages, readPages, writePages } from './page-lists.ts';

export const FETCH_PAGES = defineMethod('fetchPages', 42);

/** Asks the nodes with a replica in turn, until one sends some of the pages. Returns none if no node does so in time. */
export async function fetchPages(
  deps: PageDeps,
  { partition, key }: Omit<KeyAddress, 'epoch'>,
  names: readonly string[],
  timeoutMs: number,
): Promise<readonly Page[]> {
  const view = requireView(deps);
  const { replies } = await askNodes(deps, {
    method: FETCH_PAGES,
    nodes: othersByPreference(deps, view.holdersOf(partition)),
    hedge: deps.fetchHedge,
    // Fetches never mark a peer as slow, so with an empty budget each of them would wait for a frozen holder.
    isFirstHedgeFree: true,
    timeoutMs,
    encode(out) {
      writeAddress(out, { epoch: view.epoch, partition, key });
      out.varint(names.length);
      for (const name of names) out.string(name);
    },
    decode: readPages,
    isEnough: (sent) => [...sent.values()].some((pages) => pages.length > 0),
  });
  return [...replies.values()].flat();
}

/** Pages never change, so any node that has one may send it, whatever its role and state. */
export function fetchPagesHandler({ pageStore }: PageDeps): RequestHandler {
  function* requested(body: ByteReader): Generator<Page, void> {
    const { partition, key } = readAddress(body);
    for (const name of readList(body, () => body.string())) {
      const bytes = pageStore.read(partition, key, name);
      if (bytes !== undefined) yield { name, bytes };
    }
  }
  const out = new ByteWriter();
  return (body, request) => {
    const [pages = []] = inMessages(requested(body));
    writePages(out.reset(), pages);
    request.reply(out.view());
  };
}
