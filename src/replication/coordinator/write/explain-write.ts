import { formatDot } from '../../../core/causality/dot.ts';
import type { NodeId } from '../../../core/ids.ts';
import { requiredBy } from '../../../core/quorum/quorum-spec.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Exchange } from '../driver/exchange.ts';
import {
  type AskedCoordinator,
  type AskedForSummary,
  roundedMs,
  type WriteExplanation,
  type WrittenReplica,
} from '../explanation.ts';
import { requirementsOf } from '../routing/request-plan.ts';
import type { Placed } from './by-place.ts';
import { outcomeFor, type WriteOutcome } from './usual-replies.ts';
import type { AppliedWrite, WriteMessage, WriteReplies, WriteTask } from './write-messages.ts';

interface WriteExchange extends Omit<Exchange<WriteMessage, WriteReplies>, 'outcome'> {
  readonly outcome: WriteOutcome | undefined;
}

/** Explains a write by its messages. All owners are listed, even if nothing is known of them. */
export function explainWrite(
  member: Placed & { readonly task: WriteTask },
  ofLane: readonly Exchange<WriteMessage, WriteReplies>[],
  outcome: AppliedWrite | StoreError,
): WriteExplanation {
  const { write, view, zone } = member.task;
  const exchanges = ofLane
    .map(({ to, message, sentMs, outcome }) => ({
      to,
      message,
      sentMs,
      outcome: outcome && outcomeFor(member, outcome),
    }))
    .filter(({ outcome }) => outcome === undefined || !isRepeatedAlone(outcome));
  const requirements = requirementsOf(
    { total: write.w, owners: write.pw },
    view.servingOwnersOf(write.partition),
    zone,
  );
  const head = { epoch: view.epoch, required: requiredBy(requirements) };
  const owners = view.allOwnersOf(write.partition).map(({ id }) => id);
  const read = exchanges.filter(({ message }) => message.kind === 'summary').map(askedForSummary);
  const stores = exchanges.filter(({ message }) => message.kind === 'store');
  const lastMs = Math.max(...exchanges.map(({ sentMs, outcome }) => outcome?.ms ?? sentMs));
  const coordinators = stores.map((store) => askedCoordinator(store, lastMs));
  const isRefused = outcome instanceof StoreError && outcome.details.outcome === 'not_applied';
  const isOnlyCoordinator = stores.length === 1 && exchanges.some(({ message }) => message.kind === 'flush');
  const isSkipped = (node: string): boolean =>
    isOnlyCoordinator && !exchanges.some(({ to, message }) => to === node && message.kind !== 'summary');
  const replicas = writtenReplicas(owners, outcome).map((one) =>
    one.failed === undefined && (isRefused || isSkipped(one.node)) ? { ...one, notAsked: true as const } : one,
  );
  const report = { kind: 'write', ...head, read, coordinators, replicas } as const;
  return outcome instanceof StoreError ? report : { ...report, dot: formatDot(outcome.dot) };
}

function askedForSummary({ to: node, sentMs, outcome }: WriteExchange): AskedForSummary {
  const asked = { node, askedMs: roundedMs(sentMs) };
  if (outcome === undefined) return asked;
  return outcome.kind === 'reply'
    ? { ...asked, answeredMs: roundedMs(outcome.ms) }
    : { ...asked, failed: outcome.reason };
}

/** If this node has stored the write, its attempt lasts until the last acknowledgement, at `lastMs`. */
function askedCoordinator({ to: node, sentMs, outcome }: WriteExchange, lastMs: number): AskedCoordinator {
  const asked = { node, askedMs: roundedMs(sentMs) };
  if (outcome === undefined) return asked;
  const ended = { ...asked, endedMs: roundedMs(outcome.ms) };
  if (outcome.kind === 'failure') return outcome.error === undefined ? { ...ended, refused: outcome.reason } : ended;
  if (outcome.reply.kind === 'objection') return { ...ended, refused: 'the write must read first' };
  return outcome.reply.kind === 'stored' ? { ...asked, endedMs: roundedMs(lastMs) } : ended;
}

function writtenReplicas(owners: readonly NodeId[], outcome: AppliedWrite | StoreError): readonly WrittenReplica[] {
  const replicas = new Map<string, WrittenReplica>(owners.map((node) => [node, { node }]));
  const note = (node: string, fields: Partial<WrittenReplica>): void => {
    replicas.set(node, { ...(replicas.get(node) ?? { node, fallback: true }), ...fields });
  };
  if (outcome instanceof StoreError) {
    const { acked = [], failed = [] } = outcome.details;
    for (const node of acked) note(node, { acked: true });
    for (const { node, reason } of failed) note(node, { failed: reason });
  } else for (const { node, ms } of outcome.quorum.timings) note(node, { durableMs: roundedMs(ms) });
  return [...replicas.values()];
}

/** Such a message only precedes another one to the same node, and says nothing of the write. */
const isRepeatedAlone = (outcome: WriteOutcome): boolean =>
  outcome.kind === 'reply' ? outcome.reply.kind === 'send alone' : outcome.cause === 'cold-key';
