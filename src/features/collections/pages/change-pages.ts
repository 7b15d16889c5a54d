/**
 * The message `changePages`: an owner sends the pages that it has stored or deleted, with their dots. The empty reply
 * says that the receiver has flushed them.
 */

import { type ByteReader, type ByteWriter, readList } from '../../../core/bytes.ts';
import { readContainer, writeContainer } from '../../../core/causality/container.ts';
import { readDot, writeDot } from '../../../core/causality/dot.ts';
import type { NodeId } from '../../../core/ids.ts';
import { type NodeFailure, StoreError } from '../../../platform/contracts/errors.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { askNodes } from '../../../replication/coordinator/driver/ask-nodes.ts';
import { whyFailed } from '../../../replication/coordinator/node-failures.ts';
import { type KeyAddress, readAddress, writeAddress } from '../../../replication/replica/messages/key-address.ts';
import type { Electorate } from '../../linearizable/paxos/electorate.ts';
import type { PageDeps } from './page-deps.ts';
import { inMessages } from './page-lists.ts';
import type { NewPages, PageChanges, PageClaim } from './page-store.ts';

export const CHANGE_PAGES = defineMethod('changePages', 40, { hasEpoch: true });

/** In the order of their codes. */
const CLAIMS: readonly PageClaim[] = ['copying', 'growing', 'replacing'];

/**
 * Stores new pages on a majority of their key's owners, so that a version may refer to them (rule pages-before-head).
 * This node must be an owner. Each message may take `timeoutMs`. Errors: those of `PageStore.create`, quorum-impossible.
 */
export async function storePages(
  deps: PageDeps,
  address: KeyAddress,
  electorate: Electorate<NodeId>,
  { pages, birth, claim }: NewPages,
  timeoutMs: number,
): Promise<void> {
  // All pages are checked first. Otherwise each attempt at a write that does not fit would fill the disk with a part.
  deps.pageStore.requireSpace(address.key, pages, claim);
  for (const some of inMessages(pages)) {
    const changes = deps.pageStore.create(address, { pages: some, birth, claim });
    await replicatePages(deps, changes, electorate, timeoutMs);
  }
}

/**
 * Sends this node's changes to all other owners, and waits until a majority has flushed them. This node must be part
 * of it, as in rule proposer-votes. Owners that miss the message get the changes by anti-entropy.
 */
export async function replicatePages(
  deps: PageDeps,
  changes: PageChanges,
  electorate: Electorate<NodeId>,
  timeoutMs: number,
): Promise<void> {
  const { self, store } = deps;
  const isQuorum = (owners: readonly NodeId[]): boolean => owners.includes(self) && electorate.isQuorum(owners);
  const { outcome, replies, failures } = await askNodes<void>(deps, {
    method: CHANGE_PAGES,
    nodes: [self, ...electorate.owners.filter((owner) => owner !== self)],
    timeoutMs,
    encode: (out) => writePageChanges(out, changes),
    decode() {},
    local: () => store.durable(store.lastSequence, 'flush'),
    isEnough: (flushed) => isQuorum([...flushed.keys()]),
    isPossible: isQuorum,
  });
  if (outcome === 'enough') return;
  const code = outcome === 'exhausted' && failures.at(-1)?.code === 'disk-full' ? 'disk-full' : 'quorum-impossible';
  const failed = failures.map((failure): NodeFailure => ({ node: failure.from, ...whyFailed(failure) }));
  for (const node of outcome === 'deadline' ? electorate.owners : [])
    if (!replies.has(node) && !failures.some(({ from }) => from === node))
      failed.push({ node, code: 'timeout', reason: 'timeout' });
  throw new StoreError(code, 'too few owners have stored the change', {
    outcome: 'not_applied',
    retryable: true,
    failed,
  });
}

/** Flushes regardless of the cluster's durability: the head is flushed too, and must not outlive its pages in a crash. */
export function changePagesHandler({ pageStore, store }: PageDeps): RequestHandler {
  return (body, request) =>
    request.replyAfter(store.durable(pageStore.merge(readPageChanges(body)), 'flush'), new Uint8Array(0));
}

function writePageChanges(out: ByteWriter, request: PageChanges): void {
  writeAddress(out, request);
  out.u8(CLAIMS.indexOf(request.claim)).varint(request.changes.length);
  for (const { name, dot, container } of request.changes) {
    writeDot(out.string(name), dot);
    writeContainer(out, container);
  }
}

function readPageChanges(source: ByteReader): PageChanges {
  const address = readAddress(source);
  const claim = CLAIMS[source.u8()] ?? 'growing';
  const read = () => ({ name: source.string(), dot: readDot(source), container: readContainer(source) });
  return { ...address, claim, changes: readList(source, read) };
}
