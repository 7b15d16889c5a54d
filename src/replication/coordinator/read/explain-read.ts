import type { Container } from '../../../core/causality/container.ts';
import { formatDot } from '../../../core/causality/dot.ts';
import { omittedDot } from '../../../core/causality/partial-container.ts';
import { requiredBy } from '../../../core/quorum/quorum-spec.ts';
import type { Exchange } from '../driver/exchange.ts';
import { type AskedReplica, type ReadExplanation, roundedMs, type WriteBackStep } from '../explanation.ts';
import { isOwner } from '../routing/request-plan.ts';
import type { PlannedRead, ReadMessage, ReadReply } from './read-messages.ts';

type ReadExchange = Exchange<ReadMessage, ReadReply>;

/** Explains a read by its messages. `result` is undefined if it has failed. */
export function explainRead(
  read: PlannedRead,
  exchanges: readonly ReadExchange[],
  quorumMs: number | undefined,
  result: Container | undefined,
): ReadExplanation {
  const skipped = read.plan.skipped.map(
    ({ owner, status }): AskedReplica => ({ node: owner.id, askedAs: 'owner', failed: status }),
  );
  const messages = exchanges.map(({ message }) => message);
  const merged = result ?? messages.find((message) => message.kind === 'write-back')?.update.container;
  return {
    kind: 'read',
    coordinator: read.self,
    epoch: read.epoch,
    required: requiredBy(read.requirements),
    replicas: [...skipped, ...exchanges.flatMap((exchange) => askedReplica(exchange, exchanges))],
    ...(quorumMs !== undefined && { quorumMs: roundedMs(quorumMs) }),
    ...(merged !== undefined && { merged: dotsOf(merged) }),
    writtenBack: exchanges.filter(({ message }) => message.kind === 'write-back').map(writeBackStep),
    repaired: messages.find((message) => message.kind === 'repair')?.owners ?? [],
  };
}

/** Empty unless the exchange is the first query of its node. */
function askedReplica({ to, message, sentMs, outcome }: ReadExchange, all: readonly ReadExchange[]): AskedReplica[] {
  if (message.kind !== 'query' || message.askedAs === 'holder') return [];
  const askedMs = roundedMs(sentMs);
  const asked: AskedReplica = isOwner(message.contact)
    ? { node: to, askedAs: message.askedAs, askedMs }
    : { node: to, askedAs: 'fallback', askedMs, standsInFor: message.contact.owner.id };
  const refetch = all.find(
    (each) => each.to === to && each.message.kind === 'query' && each.message.askedAs === 'holder',
  );
  return [{ ...asked, ...queryOutcome(outcome), ...fetchOutcome(refetch?.outcome) }];
}

function queryOutcome(outcome: ReadExchange['outcome']): Partial<AskedReplica> {
  if (outcome === undefined) return {};
  if (outcome.kind === 'failure') return { failed: outcome.reason };
  if (outcome.reply.kind !== 'found') return { failed: outcome.reply.kind };
  const { container } = outcome.reply;
  const replied = { answeredMs: roundedMs(outcome.ms), siblings: dotsOf(container) };
  return omittedDot(container) === undefined ? replied : { ...replied, digest: true };
}

/** The node may have a newer value by now than the one whose dot it has sent. */
function fetchOutcome(outcome: ReadExchange['outcome']): Partial<AskedReplica> {
  if (outcome?.kind !== 'reply' || outcome.reply.kind !== 'found') return {};
  return { fetchedMs: roundedMs(outcome.ms), siblings: dotsOf(outcome.reply.container) };
}

function writeBackStep({ to, sentMs, outcome }: ReadExchange): WriteBackStep {
  const asked = { node: to, askedMs: roundedMs(sentMs) };
  if (outcome === undefined) return asked;
  return outcome.kind === 'reply'
    ? { ...asked, durableMs: roundedMs(outcome.ms) }
    : { ...asked, failed: outcome.reason };
}

function dotsOf({ siblings }: Container): readonly string[] {
  return siblings.map(({ dot }) => formatDot(dot));
}
