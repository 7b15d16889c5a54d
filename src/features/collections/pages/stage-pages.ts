/**
 * The message `stagePages`: pages that the receiver, an owner, is to store on a majority. The reply is empty. It serves
 * values that are computed outside a Paxos round and at any node, such as the copy of another key.
 */

import { type Timestamp, timestampAt, timestampMs } from '../../../core/causality/timestamp.ts';
import type { ObjectKey, Partition } from '../../../core/ids.ts';
import type { Page } from '../../../core/pages/page.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { StagedPages } from '../../../platform/contracts/page-access.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { requireView } from '../../../replication/coordinator/coordinator-deps.ts';
import { askNodes } from '../../../replication/coordinator/driver/ask-nodes.ts';
import { type KeyAddress, readAddress, writeAddress } from '../../../replication/replica/messages/key-address.ts';
import { ballotAt } from '../../linearizable/paxos/ballot.ts';
import { birthOfPages, leaseEnded } from '../../linearizable/paxos/page-lease.ts';
import type { AcceptorCalls } from '../../linearizable/proposer/acceptor-calls.ts';
import { isAheadOfOwners } from '../../linearizable/proposer/clock-lead.ts';
import { storePages } from './change-pages.ts';
import { othersByPreference } from './owner-states.ts';
import type { PageDeps } from './page-deps.ts';
import { inMessages, readPages, writePages } from './page-lists.ts';

export const STAGE_PAGES = defineMethod('stagePages', 41, { hasEpoch: true });

export interface StagingDeps extends PageDeps {
  readonly acceptorCalls: AcceptorCalls;
}

interface StageRequest extends Omit<KeyAddress, 'epoch'> {
  readonly pages: readonly Page[];
  readonly birth: Timestamp;
}

const LEASE_MS_MIN = 10_000;
/** The lease grows with the size of the value, at a rate that every healthy cluster exceeds. */
const LEASE_BYTES_PER_MS = 500;

const leaseMsOf = ({ bytes }: StagedPages): number => LEASE_MS_MIN + bytes / LEASE_BYTES_PER_MS;

/** When a put is due whose pages are stored from now on. Its proposer can tell the birth of the pages from that. */
export function dueTimeOfPut(
  deps: StagingDeps,
  partition: Partition,
  key: ObjectKey,
  staged: StagedPages,
  timeoutMs: number,
): Timestamp {
  const { hlc, peerClocks } = deps;
  // Ballots follow the owners' hybrid clocks, which are ahead of the time after that was set back.
  const ballotMs = isAheadOfOwners(deps, { partition, key, level: 'quorum' }) ? 0 : timestampMs(hlc.last);
  return timestampAt(Math.max(ballotMs, peerClocks.nowMs()) + leaseMsOf(staged) + timeoutMs);
}

/**
 * Stores the pages of a put before that is proposed (rule pages-before-head). A value may need any number of messages,
 * so each gets the request's `timeoutMs`, as does the put that follows.
 *
 * Errors: those of {@link storePages}, deadline-exceeded.
 */
export async function stagePages(
  deps: StagingDeps,
  partition: Partition,
  key: ObjectKey,
  staged: StagedPages,
  due: Timestamp,
  timeoutMs: number,
): Promise<void> {
  const { clock } = deps;
  const endMs = clock.monotonicMs() + leaseMsOf(staged);
  const birth = birthOfPages(due);
  for await (const batch of staged.batches)
    for (const pages of inMessages(batch)) {
      await stageAtAnyOwner(deps, { partition, key, pages, birth }, timeoutMs);
      if (clock.monotonicMs() > endMs) throw leaseEnded();
    }
}

/**
 * A hedge can make several owners store the same pages. It is costly: every owner keeps all copies as siblings for as
 * long as the page lives, and the quota counts only one. But it is safe: the copies of a page have the same
 * bytes and birth, so readers and sweeps may use any. One that is stored after a sweep is garbage for the next.
 */
async function stageAtAnyOwner(deps: StagingDeps, request: StageRequest, timeoutMs: number): Promise<void> {
  const { self, detector, clock, servingState } = deps;
  const { partition, key, pages, birth } = request;
  const view = requireView(deps);
  if (view.owns(self, partition) && servingState.actorOf(partition) !== undefined)
    return stageHere(deps, request, timeoutMs);
  const ready = view.servingOwnersOf(partition).filter(({ id }) => detector.mayCoordinate(id, clock.monotonicMs()));
  const { outcome, failures } = await askNodes(deps, {
    method: STAGE_PAGES,
    nodes: othersByPreference(deps, ready),
    hedge: deps.stageHedge,
    isCostly: true,
    timeoutMs,
    encode(out) {
      writeAddress(out, { epoch: view.epoch, partition, key });
      writePages(out.varint(birth), pages);
    },
    decode() {},
    isEnough: (replies) => replies.size > 0,
  });
  if (outcome === 'enough') return;
  const refusal = failures.findLast((failure) => failure.code !== undefined);
  const { code = 'quorum-impossible', reason = 'no owner can be reached' } = refusal ?? {};
  // A conflict is between the views of two nodes, and no fault of the client.
  throw new StoreError(code === 'conflict' ? 'quorum-impossible' : code, reason, { outcome: 'not_applied' });
}

function stageHere(
  deps: StagingDeps,
  { partition, key, pages, birth }: StageRequest,
  timeoutMs: number,
): Promise<void> {
  const view = requireView(deps);
  const { electorate } = deps.acceptorCalls.votersOf({ partition, key, level: 'quorum' }, 'accept');
  const address = { epoch: view.epoch, partition, key };
  return storePages(deps, address, electorate, { pages, birth: ballotAt(birth), claim: 'growing' }, timeoutMs);
}

export function stagePagesHandler(deps: StagingDeps): RequestHandler {
  return async (body, request) => {
    const staged = { ...readAddress(body), birth: body.varint() as Timestamp, pages: readPages(body) };
    await stageHere(deps, staged, request.workMs(deps.clock.monotonicMs()));
    request.reply(new Uint8Array(0));
  };
}
