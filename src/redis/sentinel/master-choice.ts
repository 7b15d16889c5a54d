import type { ClientNode } from '../../admin/api.ts';

/** How long a better node must have been ready before it replaces a master that is still ready. */
export const SETTLE_MS = 10_000;

/**
 * Chooses the node that Sentinel clients use: the ready one that has run longest. All nodes have the same record of
 * starts, so they agree without a message, and a node that restarts does not take the role back. Every node serves all
 * keys, so a disagreement is harmless.
 */
export class MasterChoice {
  private master: ClientNode | undefined;
  private challenger: { readonly number: number; readonly sinceMs: number } | undefined;

  /** Returns the master, given the present state of the nodes. Undefined if none is ready. */
  update(nodes: readonly ClientNode[], nowMs: number): ClientNode | undefined {
    const ready = nodes.filter(({ isReady }) => isReady);
    const [best] = ready.sort((one, other) => one.incarnation - other.incarnation);
    if (best === undefined) return undefined;
    if (this.challenger?.number !== best.number) this.challenger = { number: best.number, sinceMs: nowMs };
    const isSettled = nowMs - this.challenger.sinceMs >= SETTLE_MS;
    this.master = isSettled ? best : (ready.find(({ number }) => number === this.master?.number) ?? best);
    return this.master;
  }
}
