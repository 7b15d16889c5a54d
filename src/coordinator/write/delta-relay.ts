import { addDots, type DotSet, EMPTY_DOTS, subtract } from '../../core/causality/dot-set.ts';
import type { HintedWrites } from '../../core/causality/hinted-writes.ts';
import type { NodeId } from '../../core/ids.ts';
import type { Replicas } from '../../replica/replicas.ts';
import type { CopyMessage } from './write-messages.ts';

const RECEIVERS_MAX = 1024;

/**
 * Chooses the deltas for a node that has missed writes to a CRDT.
 *
 * After a stall, a node reports the same gap for each operation of its backlog. Filling it each time would cost the
 * square of the backlog. But a link keeps its order, so each operation adds only what the previous one has not sent.
 */
export class DeltaRelay {
  /** By receiver and key: the clock up to which it was sent the key's deltas. */
  private readonly sent = new Map<string, DotSet>();

  constructor(private readonly replicas: Pick<Replicas, 'deltasOf'>) {}

  /** The lacking deltas, with that of the message. Undefined if the node needs the whole value, as after one attempt. */
  deltasFor(node: NodeId, message: CopyMessage, lacking: DotSet | undefined): HintedWrites | undefined {
    const { request, isCatchUp } = message;
    const name = `${node} ${message.kind === 'hint' ? message.request.target : ''} ${request.key}`;
    const sent = this.sent.get(name) ?? EMPTY_DOTS;
    this.sent.delete(name);
    if (isCatchUp || lacking === undefined) return undefined;
    const deltas = this.replicas.deltasOf(request, addDots(subtract(lacking, sent), request.dots));
    if (this.sent.size === RECEIVERS_MAX) this.sent.clear();
    if (deltas !== undefined) this.sent.set(name, request.deltaClock ?? EMPTY_DOTS);
    return deltas;
  }
}
