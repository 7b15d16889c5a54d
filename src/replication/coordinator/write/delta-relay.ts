import { dotsOf } from '../../../core/causality/container.ts';
import { addDots, type DotSet, EMPTY_DOTS, subtract, union } from '../../../core/causality/dot-set.ts';
import type { HintedWrites } from '../../../core/causality/hinted-writes.ts';
import type { NodeId } from '../../../core/ids.ts';
import type { Replicas } from '../../replica/replicas.ts';
import type { ReplicateRequest } from '../../replica/writes/replicated-write.ts';

const RECEIVERS_MAX = 1024;

/**
 * Chooses the deltas for a node that has missed writes to a CRDT.
 *
 * That node also rejects the operations that are in flight behind this one, since each builds on the last. So it gets
 * their deltas too, or it would never accept a new one at once. After a stall, it reports the same gap for each
 * operation of its backlog. A link keeps its order, so the gap is filled only once.
 */
export class DeltaRelay {
  /** By receiver and key: the clock up to which it was sent the key's deltas. */
  private readonly sent = new Map<string, DotSet>();

  constructor(private readonly replicas: Pick<Replicas, 'of' | 'deltasOf'>) {}

  /** The lacking deltas, with that of the message. Undefined if the node needs the whole value, as after one attempt. */
  deltasFor(
    node: NodeId,
    request: ReplicateRequest,
    isCatchUp: boolean,
    lacking: DotSet | undefined,
  ): HintedWrites | undefined {
    const name = `${node} ${request.target} ${request.key}`;
    const sent = this.sent.get(name) ?? EMPTY_DOTS;
    this.sent.delete(name);
    if (isCatchUp || lacking === undefined) return undefined;
    const { causalClock } = this.replicas.of(request.partition);
    const later = subtract(causalClock, request.deltaClock ?? EMPTY_DOTS);
    const own = addDots(dotsOf(request.container), request.dots);
    const deltas = this.replicas.deltasOf(request, union(own, subtract(union(lacking, later), sent)));
    if (deltas === undefined) return undefined;
    if (this.sent.size === RECEIVERS_MAX) this.sent.clear();
    this.sent.set(name, causalClock);
    return deltas;
  }
}
