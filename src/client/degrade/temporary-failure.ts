import type { ClientError } from '../client-error.ts';

/**
 * How the reasons of a peer that is overloaded or not ready begin. A problem document has no codes for them, and other
 * refusals do occur in an outage: a peer that was to coordinate a write may itself reach too few owners.
 */
const TEMPORARY_REASONS = [
  'writes outpace the disk',
  'this node has just started',
  'this node has not reached a majority of the metadata group since its start',
  'this node compares its data with other owners',
];

/** Whether the node is overloaded, or a peer has told it that it is overloaded or not ready. */
export function isTemporaryFailure(error: ClientError | undefined): boolean {
  const { code, failed = [] } = error?.problem ?? {};
  return code === 'overloaded' || failed.some(({ reason }) => TEMPORARY_REASONS.some((one) => reason.startsWith(one)));
}
