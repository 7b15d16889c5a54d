/** Stores pages on a majority of their key's owners, before any version refers to them (rule pages-before-head). */

import { messageOf, StoreError } from '../../../contracts/errors.ts';
import { requireView } from '../../../coordinator/coordinator-deps.ts';
import { ByteWriter } from '../../../core/bytes.ts';
import { type Timestamp, timestampAt, timestampMs } from '../../../core/causality/timestamp.ts';
import type { NodeId, ObjectKey, Partition } from '../../../core/ids.ts';
import type { Page } from '../../../core/pages/page.ts';
import { type KeyAddress, readAddress, writeAddress } from '../../../replica/messages/key-address.ts';
import type { RequestHandler } from '../../../rpc/incoming.ts';
import { CLOCK_SKEW_MS_MAX } from '../../linearizable/paxos/acceptor.ts';
import { type Ballot, ballotAt, NO_BALLOT } from '../../linearizable/paxos/ballot.ts';
import type { Electorate } from '../../linearizable/paxos/electorate.ts';
import type { AcceptorCalls } from '../../linearizable/proposer/acceptor-calls.ts';
import type { StagedPages } from './page-access.ts';
import type { PageDeps } from './page-deps.ts';
import {
  CHANGE_PAGES,
  type PageChanges,
  type PageClaim,
  readPages,
  STAGE_PAGES,
  writePageChanges,
  writePages,
} from './page-messages.ts';
import { PAGE_MESSAGE_BYTES } from './page-store.ts';

export interface PageWriterDeps extends PageDeps {
  readonly acceptorCalls: AcceptorCalls;
}

const CALL_MS = 5000;

export interface NewPages {
  readonly pages: readonly Page[];
  readonly birth: Ballot;
  readonly claim: PageClaim;
}

/**
 * At an owner, which is part of the majority (as in rule proposer-votes). Errors: those of `PageStore.create`,
 * quorum-impossible.
 */
export async function storePages(
  deps: PageDeps,
  address: KeyAddress,
  electorate: Electorate<NodeId>,
  { pages, birth, claim }: NewPages,
): Promise<void> {
  // Otherwise each attempt at a write that does not fit would fill the disk with its first pages.
  deps.pageStore.checkDisk(
    address.key,
    pages.map(({ bytes }) => bytes),
    claim,
  );
  for (const some of inMessages(pages))
    await replicatePages(deps, deps.pageStore.create(address, some, birth, claim), electorate);
}

/** Sends this node's changes to the other owners, and waits for a majority. Anti-entropy serves the rest. */
export function replicatePages(
  { self, store, calls }: PageDeps,
  changes: PageChanges,
  electorate: Electorate<NodeId>,
): Promise<void> {
  const out = new ByteWriter();
  writePageChanges(out, changes);
  return new Promise((resolve, reject) => {
    const stored: NodeId[] = [];
    let possible = electorate.owners;
    const isQuorum = (owners: readonly NodeId[]): boolean => owners.includes(self) && electorate.isQuorum(owners);
    const onStored = (owner: NodeId): void => {
      stored.push(owner);
      if (isQuorum(stored)) resolve();
    };
    const onFailed = (node: NodeId, reason: string, isFull = false): void => {
      possible = possible.filter((owner) => owner !== node);
      if (isQuorum(possible)) return;
      const details = { outcome: 'not_applied', retryable: true, failed: [{ node, reason }] } as const;
      reject(
        new StoreError(isFull ? 'disk-full' : 'quorum-impossible', 'too few owners have stored the change', details),
      );
    };
    store.durable(store.lastSequence, 'flush').then(
      () => onStored(self),
      (error: unknown) => onFailed(self, messageOf(error)),
    );
    for (const owner of electorate.owners.filter((one) => one !== self))
      calls.call(owner, CHANGE_PAGES, out.view(), CALL_MS, (outcome) => {
        if (outcome.kind === 'reply') onStored(owner);
        else if (outcome.kind === 'refused') onFailed(owner, outcome.message, outcome.code === 'disk-full');
        else onFailed(owner, outcome.reason);
      });
  });
}

function* inMessages(pages: readonly Page[]): Generator<readonly Page[], void> {
  for (let from = 0, to = 0; from < pages.length; from = to) {
    for (let bytes = 0; to < pages.length && bytes < PAGE_MESSAGE_BYTES; ) bytes += (pages[to++] as Page).bytes.length;
    yield pages.slice(from, to);
  }
}

const LEASE_MS_MIN = 10_000;
/** No healthy cluster stores pages more slowly. */
const LEASE_BYTES_PER_MS = 500;

/**
 * At any node: stores pages for a put that is to follow within `putMs`. Its ballot is not known yet, so the pages get a
 * birth in the future, which that ballot must not exceed: a sweep would take them for garbage. Ballots follow the time,
 * and that can jump, so the key's own is read in the end. Errors: those of {@link storePages}, deadline-exceeded.
 */
export async function stagePages(
  deps: PageWriterDeps,
  partition: Partition,
  key: ObjectKey,
  { batches, bytes }: StagedPages,
  putMs: number,
  readBallot: () => Promise<Ballot>,
): Promise<void> {
  const { clock, peerClocks } = deps;
  const leaseMs = LEASE_MS_MIN + bytes / LEASE_BYTES_PER_MS;
  const endMs = clock.monotonicMs() + leaseMs;
  const latestMs = peerClocks.nowMs() + leaseMs + CLOCK_SKEW_MS_MAX;
  const birth = timestampAt(latestMs + putMs + CLOCK_SKEW_MS_MAX);
  const requireInTime = (ballot: Ballot): void => {
    if (clock.monotonicMs() > endMs || Math.max(peerClocks.nowMs(), timestampMs(ballot.timestamp)) > latestMs)
      throw new StoreError('deadline-exceeded', 'the value was not stored in time', { outcome: 'not_applied' });
  };
  for await (const batch of batches)
    for (const pages of inMessages(batch)) {
      await stageAtAnyOwner(deps, partition, key, pages, birth);
      requireInTime(NO_BALLOT);
    }
  requireInTime(await readBallot());
}

async function stageAtAnyOwner(
  deps: PageWriterDeps,
  partition: Partition,
  key: ObjectKey,
  pages: readonly Page[],
  birth: Timestamp,
): Promise<void> {
  const { self, calls, detector, clock } = deps;
  const view = requireView(deps);
  const address = { epoch: view.epoch, partition, key };
  if (view.owns(self, partition) && deps.permissions.actorOf(partition) !== undefined)
    return stageHere(deps, address, pages, birth);
  const out = new ByteWriter();
  writeAddress(out, address);
  writePages(out.varint(birth), pages);
  let error = new StoreError('quorum-impossible', 'no owner can be reached', { outcome: 'not_applied' });
  for (const { id } of view.readersOf(partition)) {
    if (id === self || !detector.mayCoordinate(id, clock.monotonicMs())) continue;
    const outcome = await calls.request(id, STAGE_PAGES, out.view(), CALL_MS);
    if (outcome.kind === 'reply') return;
    if (outcome.kind === 'refused') error = new StoreError(outcome.code, outcome.message, { outcome: 'not_applied' });
  }
  throw error;
}

function stageHere(deps: PageWriterDeps, address: KeyAddress, pages: readonly Page[], birth: Timestamp): Promise<void> {
  const view = requireView(deps);
  const { electorate } = deps.acceptorCalls.votersOf(view, { ...address, level: 'quorum' }, 'accept');
  return storePages(deps, { ...address, epoch: view.epoch }, electorate, {
    pages,
    birth: ballotAt(birth),
    claim: 'growing',
  });
}

export function stagePagesHandler(deps: PageWriterDeps): RequestHandler {
  return async (body, request) => {
    const address = readAddress(body);
    const birth = body.varint() as Timestamp;
    await stageHere(deps, address, readPages(body), birth);
    request.reply(new Uint8Array(0));
  };
}
