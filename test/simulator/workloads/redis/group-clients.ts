import { CLOCK_SKEW_MS_MAX } from '../../../../src/features/linearizable/paxos/acceptor.ts';
import { StoreError } from '../../../../src/platform/contracts/errors.ts';
import { partitionBy } from '../../linearizability/model.ts';
import type { Simulation } from '../../simulation.ts';
import type { Machine } from '../../world/machine.ts';
import { LABEL, wallMsOf } from '../../world/world.ts';
import { areReads } from './command-templates.ts';
import { type Call, judge, keyPlanOf } from './model.ts';
import type { Period } from './model-keys.ts';
import type { Group, RedisOperation, Words } from './redis-plan.ts';
import { isBug, type Outcome, outcomeOf, type Seen } from './replies.ts';
import { SimulatedConnection } from './simulated-connection.ts';

/** With so many writes in flight or of unknown outcome, clients only read. The search grows with their factorial. */
const IN_DOUBT_MAX = 5;
const DELETION_MS = 2000;

const keyIn = (words: Words): string => keyPlanOf(words).steps[0]?.key ?? '';

/** The clients of one group of keys, and their history. */
export class GroupClients {
  private readonly calls: Call[] = [];
  private readonly connections: SimulatedConnection[] = [];
  private moment = 0;

  constructor(
    private readonly simulation: Simulation,
    readonly group: Group,
  ) {}

  get isIdle(): boolean {
    return !this.connections.some(({ isOpen }) => isOpen);
  }

  async run({ node, kind, commands, forMs = 0 }: RedisOperation): Promise<void> {
    const machine = this.simulation.machine(node);
    const inDoubt = this.calls.filter((call) => call.outcome === 'unknown' && !areReads(call.commands));
    if (machine.node === undefined || (inDoubt.length >= IN_DOUBT_MAX && !areReads(commands))) return;
    if (kind === 'bucket-deletion') return this.deleteBucket(machine);
    const connection = this.connect(machine);
    const wait = () => new Promise<void>((resolve) => this.simulation.world.schedule(forMs, LABEL.operation, resolve));
    if (kind === 'pipeline') await this.pipeline(connection, commands);
    else if (kind === 'transaction') await this.transaction(connection, commands);
    else if (kind === 'abandoned') await Promise.race([this.pipeline(connection, commands, true), wait()]);
    else {
      const [[watch]] = await Promise.all([this.pipeline(connection, [['WATCH', ...commands.map(keyIn)]]), wait()]);
      if (connection.isOpen) await this.transaction(connection, commands, watch);
    }
    connection.close();
  }

  /** Sends the commands for each key. Returns the first error that a healthy cluster would not give. */
  async forEachKey(machine: Machine, templates: readonly string[]): Promise<string | undefined> {
    const connection = this.connect(machine);
    const commands = this.group.keys.flatMap((key) => templates.map((one) => one.replace('$key', key).split(' ')));
    const failed = (await this.pipeline(connection, commands)).find(({ outcome }) => outcome !== 'replied');
    connection.close();
    return failed && describe(failed);
  }

  check(): void {
    const { simulation, group } = this;
    const calls = this.calls.filter((call) => call.outcome === 'replied' || !areReads(call.commands));
    const verdict = judge(calls, group.keys);
    if (verdict.kind === 'explained') return simulation.tally.judged('redis', calls.length);
    const problem = `no order${verdict.kind === 'too-long' ? ' that was tried' : ''} explains #${verdict.blocked}`;
    const lines = calls.map((call, index) => `  #${index} ${describe(call)}`);
    simulation.violated('redis', [`${group.bucket} ${group.keys}: ${problem}`, ...lines].join('\n'));
  }

  private connect(machine: Machine): SimulatedConnection {
    const connection = new SimulatedConnection(machine, this.group);
    this.connections.push(connection);
    return connection;
  }

  private async pipeline(connection: SimulatedConnection, commands: readonly Words[], isAbandoned = false) {
    const calls: Call[] = [];
    for (const words of commands)
      calls.push(this.called(connection.machine, [words], { follows: [...calls], isAbandoned }));
    const replies = await connection.send(commands);
    for (const [at, call] of calls.entries()) this.returned(call, replies.slice(at, at + 1));
    return calls;
  }

  /** A transaction is atomic on each key, and has an outcome for each. */
  private async transaction(connection: SimulatedConnection, commands: readonly Words[], watch?: Call): Promise<void> {
    const calls = partitionBy(commands, keyIn).map((part) => this.called(connection.machine, part, watch && { watch }));
    const reply = (await connection.send([['MULTI'], ...commands, ['EXEC']])).at(-1) ?? null;
    for (const call of calls) {
      const replies = Array.isArray(reply) ? call.commands.map((words) => reply[commands.indexOf(words)]) : [reply];
      this.returned(call, replies, watch && reply === null ? 'rejected' : undefined);
      if (watch !== undefined) this.simulation.tally.note(`a watched transaction: ${call.outcome}`);
    }
  }

  /** To the model, that is a `FLUSHDB`. */
  private async deleteBucket(machine: Machine): Promise<void> {
    const call = this.called(machine, [['FLUSHDB', '(by a deletion of the bucket)']]);
    try {
      const waitsFor = await machine.ask(({ api }) => api.deleteBucket(this.group.bucket, DELETION_MS));
      if (waitsFor.length === 0) this.returned(call, ['+OK']);
      this.simulation.tally.note('a Redis bucket was deleted');
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      this.returned(call, [error.code], error.code === 'not-found' ? 'rejected' : 'unknown');
    }
  }

  private called({ id }: Machine, commands: readonly Words[], more?: Partial<Call>): Call {
    const call: Call = {
      commands,
      follows: [],
      calledAt: this.moment++,
      returnedAt: Infinity,
      earliestMs: this.now().earliestMs,
      latestMs: Infinity,
      outcome: 'unknown',
      replies: [],
      ...more,
    };
    this.calls.push(call);
    this.simulation.say(id, () => `is sent ${describe(call)}`);
    return call;
  }

  private returned(call: Call, replies: readonly Seen[], outcome: Outcome = outcomeOf(replies[0])): void {
    const { simulation } = this;
    Object.assign(call, { replies, outcome, returnedAt: this.moment++ });
    if (outcome !== 'unknown') call.latestMs = this.now().latestMs;
    simulation.say('redis', () => describe(call));
    simulation.tally.note(`a Redis command: ${outcome}`);
    if (isBug(replies)) simulation.violated('redis', describe(call));
  }

  /** Nodes follow the median of the clocks. If at most one jumps, the others bound that. */
  private now(): Period {
    const { machines, plan, world, areClocksRight } = this.simulation;
    if (!areClocksRight) return { earliestMs: -Infinity, latestMs: Infinity };
    const jumping = plan.faults.find((fault) => fault.kind === 'clock')?.node;
    const times = machines.filter(({ index }) => index !== jumping).map(({ clock }) => wallMsOf(world, clock));
    return { earliestMs: Math.min(...times) - CLOCK_SKEW_MS_MAX, latestMs: Math.max(...times) + CLOCK_SKEW_MS_MAX };
  }
}

function describe({ commands, watch, replies, calledAt, returnedAt }: Call): string {
  const sent = `${commands.map((words) => words.join(' ')).join('; ')}${watch ? `, watched at ${watch.calledAt}` : ''}`;
  return replies.length === 0
    ? `${calledAt}-: ${sent}`
    : `${calledAt}-${returnedAt}: ${sent} -> ${JSON.stringify(replies)}`;
}
