import { sameDot } from '../../../../src/core/causality/dot.ts';
import { type ObjectKey, objectKey } from '../../../../src/core/ids.ts';
import { StoreError } from '../../../../src/platform/contracts/errors.ts';
import type { GetResult } from '../../../../src/replication/coordinator/api.ts';
import type { Simulation } from '../../simulation.ts';
import { Dice, mix } from '../../world/chance.ts';
import type { Machine } from '../../world/machine.ts';
import { siblingsOf } from '../../world/observed-store.ts';
import { LABEL } from '../../world/world.ts';
import { sendAlone } from '../sending.ts';

const BUCKET = 'b';
const TIMEOUT_MS = 2000;
const PAUSE_MS_MAX = 80;

interface Read {
  readonly context: string;
  readonly values: readonly number[];
  readonly isOfLostTime: boolean;
}

/** A put writes its number. */
interface Put {
  readonly value: number;
  readonly key: string;
  /** What the read has shown whose context it sends. It may replace nothing else that is still there. */
  readonly replaces: readonly number[];
  /** Why it must outlast the rollback. Undefined if it need not. */
  promise: string | undefined;
}

/** Clients that keep their contexts across a rollback. They are judged by values, since dots are what is in doubt. */
export class RollbackClients {
  time: 'before' | 'lost' | 'after' = 'before';
  isPaused = false;
  private readonly dice: Dice;
  private readonly puts: Put[] = [];
  private readonly reads = new Map<string, Read[]>();

  constructor(private readonly simulation: Simulation) {
    this.dice = new Dice(mix(simulation.plan.seed, 156));
  }

  private get keys(): readonly string[] {
    return Array.from({ length: this.simulation.plan.shape.keys }, (_, key) => `k${key}`);
  }

  get objectKeys(): readonly ObjectKey[] {
    return this.keys.map((key) => objectKey(BUCKET, key));
  }

  run(): void {
    const { machines, world } = this.simulation;
    const [machine, key] = [this.dice.pick(machines), this.dice.pick(this.keys)];
    if (!this.isPaused && machine.node?.membership.view !== undefined)
      (this.dice.chance(0.5) ? this.get(machine, key) : this.put(machine, key)).catch((error: unknown) => {
        if (!(error instanceof StoreError)) this.simulation.unreadable(error);
      });
    world.schedule(this.dice.whole(1, PAUSE_MS_MAX), LABEL.operation, () => this.run());
  }

  /** What an intact owner has of the lost time is not lost. */
  noteValuesOf({ id, store }: Machine): void {
    const { history, partitionOf } = this.simulation;
    for (const put of this.puts) {
      const key = objectKey(BUCKET, put.key);
      const stored = siblingsOf(store?.read(partitionOf(key), key));
      const isStored = history
        .eventsOfOperation(put.value)
        .some(({ dot }) => stored.some((one) => sameDot(one.dot, dot)));
      if (isStored) put.promise ??= `was on the intact ${id}`;
    }
  }

  /** Reads every key from all of its owners. */
  async check(): Promise<void> {
    const { simulation } = this;
    for (const key of this.keys) {
      const request = { bucket: BUCKET, key, r: 'all', timeoutMs: TIMEOUT_MS } as const;
      const read = this.dice.pick(simulation.machines).ask(({ keys }) => keys.get(request));
      const problem = await simulation.found(read.then((result) => this.problemOf(key, valuesOf(result))));
      if (problem !== undefined) return simulation.violated('rollback', `${key}: ${problem}`);
    }
  }

  private problemOf(key: string, shown: readonly number[]): string | undefined {
    const puts = this.puts.filter((put) => put.key === key);
    for (const { value, replaces, promise } of puts) {
      if (promise === undefined) continue;
      this.simulation.tally.judged('rollback');
      const back = replaces.find((one) => shown.includes(one));
      if (back !== undefined) return `#${back} is back, although #${value} has replaced it, which ${promise}`;
      if (!shown.includes(value) && !puts.some((other) => other.replaces.includes(value)))
        return `#${value} ${promise}, and no writer has seen it, but the key has [${shown}]`;
    }
    return undefined;
  }

  private async get(machine: Machine, key: string): Promise<void> {
    const result = await machine.ask(({ keys }) => keys.get({ bucket: BUCKET, key, timeoutMs: TIMEOUT_MS }));
    const read = { context: result.context, values: valuesOf(result), isOfLostTime: this.time === 'lost' };
    this.reads.set(key, [...(this.reads.get(key) ?? []), read]);
    this.simulation.say('client', `read ${key} at ${machine.id}: [${read.values}]`);
  }

  private async put(machine: Machine, key: string): Promise<void> {
    const { simulation, dice } = this;
    const reads = this.reads.get(key) ?? [];
    const read = dice.pick([reads, reads.filter(({ isOfLostTime }) => isOfLostTime)]).at(-1) ?? reads.at(-1);
    // A write without a context would rightly replace values that its client has never seen.
    if (read === undefined) return this.get(machine, key);
    const put: Put = { value: this.puts.length, key, replaces: read.values, promise: undefined };
    this.puts.push(put);
    simulation.say('client', `#${put.value} put ${key} at ${machine.id}, over [${put.replaces}]`);
    const change = { kind: 'put', value: Buffer.from(String(put.value)), contentType: '', meta: [] } as const;
    const beganIn = this.time;
    const write = { bucket: BUCKET, key, change, context: read.context, returnValue: false };
    const { quorum } = await sendAlone(machine, write, TIMEOUT_MS);
    simulation.say('client', `#${put.value} written by ${quorum.timings.map(({ node }) => node)}`);
    if (this.time === 'before') put.promise = 'was acknowledged before the copies';
    if (beganIn !== 'after') return;
    put.promise = 'was acknowledged after the rollback';
    if (read.isOfLostTime) simulation.tally.note('a write had a context of the lost time');
  }
}

const valuesOf = ({ siblings }: GetResult): readonly number[] =>
  siblings.map(({ value }) => Number(Buffer.from(value).toString()));
