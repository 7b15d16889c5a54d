/** Tells a user, at the start of the summary of an outage, which requests work and which do not. */
import type { NodeId } from '../../core/ids.ts';
import type { Availability, DefaultQuorum } from './availability.ts';
import { capitalised } from './problem-text.ts';

/** What becomes of reads, or of writes. `outcome` completes a sentence that begins with `subject`. */
interface Clause {
  readonly subject: string;
  readonly outcome: string;
}

/**
 * Undefined while all requests with the cluster's default quorums work. Speaks only for `self`, because the nodes that
 * it cannot reach may still serve their own clients.
 */
export function describeFailures(availability: Availability, self: NodeId): string | undefined {
  const own = availability.quorums.filter(({ isOwn }) => isOwn);
  if (own.every((quorum) => availability.failing(quorum) === 'none')) return undefined;
  const usual = `At ${self}, ${join(own.map((quorum) => withDefaults(availability, quorum)))}.`;
  const lowered = own.flatMap((quorum) => withOneNode(availability, quorum) ?? []);
  return lowered.length === 0 ? usual : `${usual} ${capitalised(join(lowered))}.`;
}

function withDefaults(availability: Availability, own: DefaultQuorum): Clause {
  const { kind } = own;
  const share = availability.failing(own);
  if (share === 'all') return { subject: kind, outcome: 'fail with the default quorums' };
  if (share === 'some') return { subject: kind, outcome: 'fail for some keys, and work for the others' };
  const failing = availability.quorums.filter((one) => one.kind === kind && availability.failing(one) !== 'none');
  return { subject: kind, outcome: `work${exceptIn(failing)}` };
}

/** Undefined unless a quorum of one is known to serve more keys than the default. */
function withOneNode(availability: Availability, own: DefaultQuorum): Clause | undefined {
  const { kind } = own;
  const shareOf = (quorum: DefaultQuorum) => availability.failing(ofOneNode(quorum));
  const share = shareOf(own);
  if (share === 'all' || share === availability.failing(own)) return undefined;
  const worse = availability.quorums.filter((one) => one.kind === kind && ![share, 'none'].includes(shareOf(one)));
  return {
    subject: kind === 'reads' ? 'possibly stale reads (`r=1`)' : 'writes to one node (`w=1`)',
    outcome: `still work${share === 'some' ? ' for some keys' : ''}${exceptIn(worse)}`,
  };
}

/** A linearizable bucket serves a read with `r=1` like any other bucket. Its writes always need a majority. */
function ofOneNode(quorum: DefaultQuorum): DefaultQuorum {
  return { ...quorum, level: 1, isLinearizable: quorum.isLinearizable && quorum.kind === 'writes' };
}

/** Does not name the buckets, because the reader may have no right to see them. */
function exceptIn(failing: readonly DefaultQuorum[]): string {
  if (failing.length === 0) return '';
  return `, except in ${failing.every((one) => one.isLinearizable) ? 'linearizable buckets' : 'buckets with stricter settings'}`;
}

function join(clauses: readonly Clause[]): string {
  const [first, second] = clauses;
  if (first !== undefined && first.outcome === second?.outcome)
    return `${first.subject} and ${second.subject} ${first.outcome}`;
  return clauses.map(({ subject, outcome }) => `${subject} ${outcome}`).join('; ');
}
