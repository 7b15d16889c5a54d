/**
 * The addresses that starting nodes exchange, along with `LATEST_START`. So they find each other even if all have moved,
 * and each knows the new address of only one.
 */
import { z } from 'zod';
import { nodeAddress } from '../former-addresses.ts';
import type { JoinDeps } from './join-cluster.ts';

type Peers = JoinDeps['peers'];

/** The recorded addresses that the sender does not use. */
const former = z.array(nodeAddress).readonly().default([]);

/** The fields of a request: the sender's own address, and those that it avoids. */
export const OWN_ADDRESSES = nodeAddress.omit({ id: true }).extend({ former });

/** The fields of a reply. */
export const KNOWN_ADDRESSES = z.object({
  /** Addresses that other nodes have reported for themselves, which the cluster state may lack. */
  whereabouts: z.array(nodeAddress).readonly(),
  /** The recorded addresses that the peer uses. */
  recorded: z.array(nodeAddress).readonly(),
  former,
});

type KnownAddresses = z.infer<typeof KNOWN_ADDRESSES>;

export const NO_ADDRESSES: KnownAddresses = { whereabouts: [], recorded: [], former: [] };

export const knownAddresses = (peers: Peers): KnownAddresses => ({
  whereabouts: peers.reportedAddresses(),
  recorded: peers.recordedAddresses(),
  former: peers.formerAddresses,
});

/** Which of the recorded addresses to dial. */
export function adoptRecorded(peers: Peers, { former, recorded }: KnownAddresses): void {
  peers.avoidIfMoving(former);
  peers.useAgain(recorded);
}

export function adoptReported(peers: Peers, { whereabouts }: KnownAddresses): void {
  for (const { id, ...where } of whereabouts) peers.noteAddress(id, where);
}
