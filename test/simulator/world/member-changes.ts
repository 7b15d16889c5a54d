import type { ClusterState, Member, StagedChange } from '../../../src/core/cluster/cluster-state.ts';
import type { MemberNumber, NodeId } from '../../../src/core/ids.ts';
import type { Node } from '../../../src/node/node.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { Ledger } from '../ledger.ts';
import type { Fault } from '../planning/plan.ts';
import type { Simulation } from '../simulation.ts';
import type { Machine } from './machine.ts';
import { isUpgraded } from './upgrade.ts';
import { LABEL } from './world.ts';

/** What an operator tries has taken effect by then, or never will. */
const CHANGE_MS = 1500;
const AGAIN_MS = 700;
const ATTEMPTS_MAX = 8;
const LOSS_RETRY_MS = 97;
const LOSS_RETRIES = 30;

/**
 * An operator who lets nodes in, sends members away and replaces lost ones. What fails is tried again at another node.
 */
export class MemberChanges {
  /** Lost nodes whose replacement has yet to be committed. */
  private replacing = 0;
  private lastAttemptMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly simulation: Simulation,
    private readonly ledger: Ledger,
  ) {}

  /** Nothing that was tried may still take effect. */
  get isOver(): boolean {
    return this.replacing === 0 && this.simulation.world.nowMs > this.lastAttemptMs + 2 * CHANGE_MS;
  }

  join({ node }: Extract<Fault, { kind: 'join' }>): void {
    const machine = this.simulation.machine(node);
    if (this.standingOf(machine.id) !== undefined) return this.leftOut();
    this.repeat({ kind: 'join', id: machine.id }, (attempt) => {
      if (this.standingOf(machine.id) !== undefined) return this.simulation.tally.note('a node was let in');
      this.introduce(machine);
      attempt();
    });
  }

  leave({ node }: Extract<Fault, { kind: 'leave' }>): void {
    const { id } = this.simulation.machine(node);
    if (!this.isStaying(id)) return this.leftOut();
    this.repeat({ kind: 'leave', id }, (attempt) => {
      if (this.isStaying(id)) attempt();
    });
  }

  /** The lost node comes back as soon as it was given up, and must be refused. */
  replace(fault: Extract<Fault, { kind: 'replace' }>, retries = LOSS_RETRIES): void {
    const [dead, by] = [this.simulation.machine(fault.node), this.simulation.machine(fault.by)];
    const isPossible = this.isStaying(dead.id) && this.standingOf(by.id) === undefined;
    if (!isPossible || !dead.isRunning || dead.isLost || !this.ledger.canLose(dead)) {
      if (retries === 0 || this.simulation.healed) return this.leftOut();
      return this.later(LOSS_RETRY_MS, () => this.replace(fault, retries - 1));
    }
    this.ledger.loses(dead);
    dead.crash(false, false);
    // It would take the node's place, and nobody gives up a node that can be reached.
    this.simulation.faults.guests.stopSecond(dead.id);
    dead.loseFolder();
    dead.isDisplaced = true;
    this.replacing++;
    const giveUp = (attempts: number): void => {
      if (this.isStaying(dead.id)) {
        this.introduce(by);
        this.attempt({ kind: 'replace', dead: dead.id, with: by.id }, attempts);
        return this.later(AGAIN_MS, () => giveUp(attempts + 1));
      }
      this.replacing--;
      this.simulation.tally.note('a lost member was replaced');
      dead.isDisplaced = false;
      dead.start();
    };
    giveUp(0);
  }

  /** `task` carries on with an attempt, or does not because there is nothing left to do. */
  private repeat(change: StagedChange, task: (attempt: () => void) => void, attempts = 0): void {
    if (this.simulation.healed || attempts === ATTEMPTS_MAX) return this.leftOut();
    task(() => {
      this.attempt(change, attempts);
      this.later(AGAIN_MS, () => this.repeat(change, task, attempts + 1));
    });
  }

  /** With an empty folder, if that of a former member is there. */
  private introduce(machine: Machine): void {
    if (machine.hasLeft) machine.begin();
    // An upgraded cluster refuses it, and tells the operator to upgrade it.
    if (machine.runsPreviousRelease && isUpgraded(this.simulation)) machine.crash(false, false);
    if (!machine.isHeldDown) machine.start();
  }

  /** The process that is asked may end meanwhile, and then never answers. */
  private attempt(change: StagedChange, attempts: number): void {
    const nodes = this.simulation.members.flatMap(({ node }) => (node?.membership.view === undefined ? [] : [node]));
    const node = nodes[attempts % nodes.length];
    if (node === undefined) return;
    this.lastAttemptMs = this.simulation.world.nowMs;
    this.carryOut(node, change).catch((error: unknown) => {
      if (!(error instanceof StoreError)) return this.simulation.unreadable(error);
      this.simulation.say('operator', `${JSON.stringify(change)}: ${error.message}`);
    });
  }

  /** Without what earlier attempts have staged: it may be impossible by now. */
  private async carryOut({ api: { changes }, membership }: Node, change: StagedChange): Promise<void> {
    await changes.discard(CHANGE_MS / 3);
    await changes.stage(change, CHANGE_MS / 3);
    const { view } = membership;
    if (view === undefined) return;
    await changes.apply(view.epoch, CHANGE_MS / 3, true);
  }

  private standingOf(id: NodeId): string | undefined {
    return this.simulation.clusterState?.members.find((member) => member.id === id)?.state;
  }

  private isStaying(id: NodeId): boolean {
    return this.simulation.members.some((machine) => machine.id === id);
  }

  private leftOut(): void {
    this.simulation.tally.note('a change of members was left out');
  }

  private later(ms: number, task: () => void): void {
    this.simulation.world.schedule(ms, LABEL.fault, task);
  }
}

const STEP_MS = 1000;

/**
 * An operator who has lost a member has one copy fewer of everything. The plan is judged by what its node sees at that
 * moment: no partition may have fewer owners that serve than before, as far as N allows (rule keep-reachable-owners).
 */
export async function haveFewerCopies(simulation: Simulation, asked: Machine): Promise<void> {
  const { tally } = simulation;
  const { node } = asked;
  const before = node?.membership.view?.state;
  if (node === undefined || before === undefined || before.n < 2 || before.target !== undefined)
    return tally.note('a change to fewer copies was left out');
  // The last copy could be one with damage that nobody has noticed yet. Nothing could restore it.
  if (before.n === 2 && simulation.faults.rotting.remaining() !== undefined)
    return tally.note('a change to fewer copies was left out');
  const { api, membership } = node;
  const serves = ({ id }: Member): boolean => {
    const machine = simulation.machines.find((one) => one.id === id);
    return machine === asked ? membership.servingState.mayCoordinate : machine !== undefined && asked.sees(machine);
  };
  try {
    await api.changes.discard(STEP_MS);
    await api.changes.stage({ kind: 'replication', n: before.n - 1 }, STEP_MS);
    const present = membership.view?.state ?? before;
    const serving = present.members.filter(serves).map(({ number }) => number);
    await api.changes.apply(present.epoch, STEP_MS, true);
    judge(simulation, present, membership.view?.state ?? present, serving);
    tally.note('fewer copies after a loss');
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    tally.note('a change to fewer copies was refused');
  }
}

function judge(
  simulation: Simulation,
  before: ClusterState,
  { target, ownership }: ClusterState,
  serving: readonly MemberNumber[],
): void {
  const known = before.members.map(({ number }) => number);
  for (const [partition, { owners }] of before.ownership.entries()) {
    const next = target?.ownership[partition] ?? ownership[partition]?.owners ?? [];
    // Somebody else may have let a node in meanwhile. A partition that has lost nobody can wait until it has its copy.
    const isWhole = owners.every((owner) => serving.includes(owner));
    const count = (those: readonly MemberNumber[]): number =>
      those.filter((owner) => serving.includes(owner) || (isWhole && !known.includes(owner))).length;
    if (count(next) < Math.min(count(owners), next.length))
      simulation.violated('availability', `partition ${partition} went from ${owners} to ${next}; ${serving} serve`);
  }
}
