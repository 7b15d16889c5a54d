import type { Ledger } from '../ledger.ts';
import type { Fault } from '../planning/plan.ts';
import type { Simulation } from '../simulation.ts';
import { interruptionsOf } from '../workloads/transactions/transaction-plan.ts';
import type { Machine } from './machine.ts';
import { LABEL } from './world.ts';

const RETRY_MS = 47;
/** A starting node has asked its peers by then. */
const ASKED_MS = 1200;
/** A crash or an outage may wait so long for its moment. */
const MOMENT_MS = 1500;
/** These keep no peer from remembering a heartbeat, or from telling of it in time. */
const HARMLESS: readonly Fault['kind'][] = ['snapshot', 'disk', 'fill', 'clock', 'rot', 'move', 'late-view', 'join'];

/**
 * A snapshot of a running node's folder is put back. Nothing in the folder shows that, so the fault waits for a witness:
 * a peer that has had a heartbeat with a later flushed position, and stays within reach.
 */
export class Snapshots {
  constructor(
    private readonly simulation: Simulation,
    private readonly ledger: Ledger,
  ) {}

  strike(fault: Extract<Fault, { kind: 'snapshot' }>): void {
    const { node, liveMs } = fault;
    const { simulation, ledger } = this;
    const machine = simulation.machine(node);
    const { store, losses, lifeNumber } = machine;
    const { metadata, servingState } = machine.node?.membership ?? {};
    if (store === undefined || metadata === undefined || servingState?.actor === undefined || machine.isLost)
      return this.later(RETRY_MS, () => this.strike(fault));
    const [putBack, sequence] = [machine.disk.image(), store.lastSequence];
    const isWitness = (peer: Machine): boolean =>
      // biome-ignore lint/complexity/useLiteralKeys: TypeScript lets private members be read in this form only
      peer.node?.membership['flushedLogs'].isBehind(machine.id, metadata.id, sequence) === true &&
      peer.sees(machine) &&
      this.areUndisturbed([node, peer.index]);
    const attempt = (): void => {
      // After a restart, the snapshot would be an ordinary older copy.
      if (machine.losses !== losses || machine.lifeNumber !== lifeNumber) return this.strike(fault);
      if (!simulation.members.some(isWitness) || !ledger.canGoBack(machine)) return this.later(RETRY_MS, attempt);
      ledger.loses(machine);
      machine.crash(false, false);
      putBack();
      simulation.tally.note('a snapshot of a running node was put back');
      machine.loseFolder(metadata.id);
      machine.start();
    };
    this.later(liveMs, attempt);
  }

  private later(ms: number, task: () => void): void {
    const { simulation } = this;
    simulation.world.schedule(ms, LABEL.fault, () =>
      simulation.healed ? simulation.tally.note('a loss was left out') : task(),
    );
  }

  private areUndisturbed(nodes: readonly number[]): boolean {
    const { plan, sinceReadyMs } = this.simulation;
    return [...plan.faults, ...interruptionsOf(plan)].every((fault) => {
      if (HARMLESS.includes(fault.kind)) return true;
      if ('node' in fault && fault.kind !== 'recover' && !nodes.includes(fault.node)) return true;
      const waitMs = fault.kind === 'crash' || fault.kind === 'outage' ? MOMENT_MS : 0;
      const endMs = fault.atMs + ('forMs' in fault ? fault.forMs : 0) + waitMs;
      return sinceReadyMs + ASKED_MS < fault.atMs || sinceReadyMs > endMs;
    });
  }
}
