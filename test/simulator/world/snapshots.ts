import type { Ledger } from '../ledger.ts';
import type { Fault } from '../planning/plan.ts';
import type { Simulation } from '../simulation.ts';
import type { Machine } from './machine.ts';
import { LABEL } from './world.ts';

const RETRY_MS = 47;
/** A starting node has asked its peers by then. */
const ASKED_MS = 1200;
/** A fault may wait so long for its moment, and connections for their next attempt. */
const AFTERMATH_MS = 2000;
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

  strike({ node, liveMs }: Extract<Fault, { kind: 'snapshot' }>): void {
    const { simulation, ledger } = this;
    const machine = simulation.machine(node);
    const { store, losses, lifeNumber } = machine;
    const { metadata, servingState } = machine.node?.membership ?? {};
    if (store === undefined || metadata === undefined || servingState?.actor === undefined || machine.isLost)
      return simulation.tally.note('a loss was left out');
    const [putBack, sequence] = [machine.disk.image(), store.lastSequence];
    const isWitness = (peer: Machine): boolean =>
      // biome-ignore lint/complexity/useLiteralKeys: TypeScript lets private members be read in this form only
      peer.node?.membership['flushedLogs'].isBehind(machine.id, metadata.id, sequence) === true &&
      peer.sees(machine) &&
      this.areUndisturbed([node, peer.index]);
    const attempt = (): void => {
      if (simulation.healed || machine.losses !== losses || machine.lifeNumber !== lifeNumber)
        return simulation.tally.note('a loss was left out');
      if (!simulation.members.some(isWitness) || !ledger.canGoBack(machine))
        return void simulation.world.schedule(RETRY_MS, LABEL.fault, attempt);
      ledger.loses(machine);
      machine.crash(false, false);
      putBack();
      simulation.tally.note('a snapshot of a running node was put back');
      machine.loseFolder(metadata.id);
      machine.start();
    };
    simulation.world.schedule(liveMs, LABEL.fault, attempt);
  }

  private areUndisturbed(nodes: readonly number[]): boolean {
    const { plan, sinceReadyMs } = this.simulation;
    return plan.faults.every((fault) => {
      if (HARMLESS.includes(fault.kind)) return true;
      if ('node' in fault && fault.kind !== 'recover' && !nodes.includes(fault.node)) return true;
      const endMs = fault.atMs + ('forMs' in fault ? fault.forMs : 0) + AFTERMATH_MS;
      return sinceReadyMs + ASKED_MS < fault.atMs || sinceReadyMs > endMs;
    });
  }
}
