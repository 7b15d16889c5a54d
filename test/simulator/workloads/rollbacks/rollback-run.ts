import { isDeepStrictEqual } from 'node:util';
import { messageOf, StoreError } from '../../../../src/platform/contracts/errors.ts';
import { undelivered } from '../../checkers/at-rest.ts';
import { checkMinting, divergence } from '../../checkers/stored-data.ts';
import type { Simulation } from '../../simulation.ts';
import { roll } from '../../world/chance.ts';
import type { Machine } from '../../world/machine.ts';
import { describeUnready } from '../../world/stalls.ts';
import { RollbackClients } from './rollback-clients.ts';
import type { Period, Rollback } from './rollback-plan.ts';

const REGISTER = 'register';
const READY_MS = 30_000;
const CHANGE_MS = 3000;
/** An operator waits so long before following the advice of a node. */
const PATIENCE_MS = 15_000;
/** Incarnations tell starts apart by whole seconds. */
const RESTART_MS = 1000;
const PUT_BACK_MS = 3000;
/** Requests in flight have ended by then, or at least what they have stored is flushed. */
const QUIET_MS = 300;
const POLL_MS = 250;

/**
 * Plays and judges a {@link Rollback} (rules unique-dots, forks-are-noticed). The ordinary checkers cannot: to them,
 * no acknowledged write may be lost.
 */
export class RollbackRun {
  private readonly clients: RollbackClients;
  private readonly copied: readonly Machine[];
  private readonly intact: readonly Machine[];
  private changes = 0;
  /** The latest change of the bucket that was acknowledged after the rollback. Later ones have higher values. */
  private acknowledgedChange = 0;

  constructor(
    private readonly simulation: Simulation,
    private readonly rollback: Rollback,
  ) {
    this.clients = new RollbackClients(simulation);
    this.copied = rollback.nodes.map((node) => simulation.machine(node));
    this.intact = simulation.machines.filter((machine) => !this.copied.includes(machine));
  }

  async run(): Promise<void> {
    const { simulation, rollback, clients } = this;
    let putBack = (): void => {};
    const steps: Record<string, () => unknown> = {
      'the first start': () => this.start(simulation.machines),
      'the clients': () => clients.run(),
      'the time before the copies': () => this.live(rollback.before),
      'the copies': () => {
        putBack = this.copy();
      },
      'the lost time': () => this.start(simulation.machines).then(() => this.live(rollback.lost)),
      'the rollback': () => this.goBack(putBack),
      'the time apart': () => this.start(this.copied).then(() => this.live(rollback.apart, this.copied)),
      'the return of the intact nodes': () => this.reunite(),
      'the state after the return': () => this.checkStates(),
      'the time after': () => this.live(rollback.after),
      'the last checks': () => this.check(),
    };
    for (const [name, step] of Object.entries(steps)) {
      if (simulation.violations.length > 0) return;
      simulation.say('world', name);
      await step();
    }
  }

  private async start(machines: readonly Machine[]): Promise<void> {
    for (const machine of machines) machine.start();
    await this.expectSoon('liveness', () =>
      machines.every((one) => machines.every((other) => one.sees(other))) ? undefined : describeUnready(machines),
    );
  }

  private async live({ restarts, bucketChanges, forMs }: Period, running = this.simulation.machines): Promise<void> {
    const { simulation } = this;
    for (const node of restarts) {
      simulation.machine(node).crash(roll(simulation.plan.seed, simulation.world.events) < 0.5, false);
      await this.wait(RESTART_MS);
      await this.start(running);
    }
    for (let change = 0; change < bucketChanges; change++) await this.changeBucket(running[change % running.length]);
    await this.wait(forMs);
  }

  private async changeBucket(machine: Machine | undefined): Promise<void> {
    if (machine?.node === undefined) return;
    const valueBytes = ++this.changes;
    const change = machine
      .ask(({ api }) => api.putBucket(REGISTER, { valueBytes }, CHANGE_MS))
      .then(
        () => {
          if (this.clients.time === 'after') this.acknowledgedChange = valueBytes;
          return undefined;
        },
        (error: unknown) => (error instanceof StoreError ? undefined : Promise.reject(error)),
      );
    await this.simulation.found(change);
  }

  /** Returns the function that puts the copies back. */
  private copy(): () => void {
    const { simulation, copied, intact } = this;
    if (!this.rollback.isLive) for (const machine of copied) machine.crash(false, false);
    const images = copied.map(({ disk }) => disk.image());
    const fork = simulation.raft.copy();
    const retired = () => simulation.tally.count('ended actors were retired');
    const retiredBefore = retired();
    this.clients.time = 'lost';
    return () => {
      if (retired() > retiredBefore) simulation.tally.note('actors were retired in the lost time');
      for (const putBack of images) putBack();
      fork(intact);
    };
  }

  private async goBack(putBack: () => void): Promise<void> {
    const { simulation, clients, copied, intact } = this;
    const { absence, isLive } = this.rollback;
    clients.isPaused = true;
    await this.wait(QUIET_MS);
    for (const machine of intact) clients.noteValuesOf(machine);
    for (const machine of absence === 'down' ? simulation.machines : copied) machine.crash(false, false);
    await this.wait(PUT_BACK_MS);
    for (const one of intact)
      for (const other of copied) {
        simulation.network.cut(one.id, other.id);
        simulation.network.cut(other.id, one.id);
      }
    putBack();
    // If all folders go back together, none is older than another, and no node has a reason to resync.
    if (intact.length > 0) for (const machine of simulation.machines) machine.loseFolder();
    const which = intact.length === 0 ? 'all folders' : `a majority of the folders, with the rest ${absence},`;
    simulation.tally.note(`${which} went back to ${isLive ? 'live' : 'stopped'} copies`);
    clients.time = 'after';
    clients.isPaused = false;
  }

  private async reunite(): Promise<void> {
    const { simulation, intact } = this;
    const { machines, tally } = simulation;
    const { emptied } = this.rollback;
    if (emptied !== undefined) {
      simulation.machine(emptied).crash(false, false);
      simulation.machine(emptied).disk.wipe();
      simulation.machine(emptied).loseFolder();
    }
    simulation.network.heal();
    for (const machine of machines) machine.start();
    await this.wait(PATIENCE_MS);
    if (!simulation.allServe() || machines.some(({ node }) => node?.membership.leader === undefined))
      await this.followAdvice();
    else if (intact.some((machine) => machine.rejoins > 0)) tally.note('an intact node rejoined by itself');
    await this.expectSoon('liveness', () => (simulation.allServe() ? undefined : describeUnready(machines)));
  }

  /** Runs `quorate recover` if a node says so: on an intact folder, unless all of them have given up their log. */
  private async followAdvice(): Promise<void> {
    const { simulation } = this;
    const { machines } = simulation;
    const advice = machines.map(({ node }) => {
      const { metadata, joinProblem, leaderAdvice } = node?.membership ?? {};
      return joinProblem?.action ?? (metadata?.whyNoLeader && `${metadata.whyNoLeader} ${leaderAdvice}`);
    });
    const founder = [...this.intact, ...this.copied].find(({ node }) => {
      const group = node?.membership.metadata;
      return group?.isStopped === false && group.currentState !== undefined;
    });
    if (founder === undefined || !advice.some((text) => text?.includes('quorate recover'))) return;
    if (this.rollback.emptied === undefined)
      return simulation.violated('rollback', `a side had a majority, but the nodes say: ${advice.join('; ')}`);
    for (const machine of machines) {
      machine.crash(false, false);
      machine.loseFolder();
    }
    const problem = await simulation.found(founder.recover().then(() => undefined, messageOf));
    if (problem !== undefined) return simulation.violated('rollback', `${founder.id} cannot be recovered: ${problem}`);
    simulation.tally.note('a fork was ended by a recovery');
    // A recovery keeps the settings of its folder.
    this.acknowledgedChange = 0;
    for (const machine of machines) machine.start();
  }

  /** All nodes have one state, and serve by it. It has the changes that were acknowledged since the rollback. */
  private checkStates(): Promise<void> {
    const { machines } = this.simulation;
    return this.expectSoon('rollback', () => {
      const state = machines[0]?.node?.membership.metadata?.currentState;
      for (const { id, node } of machines) {
        const { metadata, view } = node?.membership ?? {};
        if (state === undefined || !isDeepStrictEqual(plain(metadata?.currentState), plain(state)))
          return `${id} has another cluster state than the first node`;
        if (view?.epoch !== state.epoch || !isDeepStrictEqual(plain(view.state.buckets), plain(state.buckets)))
          return `${id} serves by a view of epoch ${view?.epoch}, which is not the state of epoch ${state.epoch}`;
        if ((node?.api.bucket(REGISTER).valueBytes ?? 0) < this.acknowledgedChange)
          return `${id} lacks change ${this.acknowledgedChange} of a bucket, which was acknowledged after the rollback`;
      }
      return undefined;
    });
  }

  private async check(): Promise<void> {
    const { simulation, clients } = this;
    clients.isPaused = true;
    await this.wait(CHANGE_MS);
    checkMinting(simulation);
    await this.checkStates();
    await this.expectSoon(
      'convergence',
      () => undelivered(simulation)[0] ?? divergence(simulation, clients.objectKeys),
    );
    if (simulation.violations.length === 0) await clients.check();
  }

  private async expectSoon(checker: string, problem: () => string | undefined): Promise<void> {
    const { simulation } = this;
    for (let ms = 0; simulation.violations.length === 0; ms += POLL_MS) {
      const found = problem();
      if (found === undefined) return;
      if (ms >= READY_MS) return simulation.violated(checker, `after ${READY_MS} ms: ${found}`);
      await this.wait(POLL_MS);
    }
  }

  private wait(ms: number): Promise<unknown> {
    return this.simulation.until(ms, () => false);
  }
}

/** Without what differs between a state that was applied and one that was decoded: undefined fields, kinds of bytes. */
const plain = (value: unknown): unknown =>
  JSON.parse(
    JSON.stringify([value], (_, one) => {
      if (one instanceof Map) return Object.fromEntries(one);
      if (one instanceof Uint8Array) return [...one];
      return one?.type === 'Buffer' ? one.data : one;
    }),
  );
