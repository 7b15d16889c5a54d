import { OutOfBounds } from '../../../src/features/linearizable/requests/precondition-failed.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { SiblingView, WriteResult } from '../../../src/replication/coordinator/api.ts';
import { incrementBy } from '../../support/requests.ts';
import type { CounterInput, CounterOutput } from '../linearizability/bounded-counter.ts';
import type { Operation } from '../linearizability/model.ts';
import { keyName } from '../planning/key-names.ts';
import type { Plan } from '../planning/plan.ts';
import { seedOf } from '../planning/swarm.ts';
import type { Simulation } from '../simulation.ts';
import { Dice } from '../world/chance.ts';
import { LABEL } from '../world/world.ts';
import { sendAlone } from './sending.ts';

/** The keys before it are registers. */
const FIRST_KEY = 10;
const KEYS = 4;
/** Each increment without an answer doubles the orders to try. */
const INCREMENTS_PER_KEY = 12;
const PATIENCE_MS = 2500;
/** No run lasts so long, and no clock jumps so far. */
const MONTH_MS = 30 * 86_400_000;

export interface Increment {
  readonly atMs: number;
  readonly key: number;
  readonly by: number;
  readonly max: number;
  readonly timeoutMs: number;
  /** Sent with `keepttl`. Either all increments of a key have it, each a different one, or none has. */
  readonly ttlMs?: number;
  /** Those after the first get retries. */
  readonly nodes: readonly number[];
}

/** In bursts, so that they share rounds, and race for the last items. */
export function drawIncrements({ seed, shape, healMs }: Pick<Plan, 'seed' | 'shape' | 'healMs'>): readonly Increment[] {
  const dice = new Dice(seedOf(seed, 'linearizable') + 1);
  let atMs = 0;
  return Array.from({ length: KEYS * INCREMENTS_PER_KEY }, (_, i) => {
    atMs = i % 4 === 0 ? dice.next() * healMs : atMs + dice.next();
    return {
      ...{ atMs, key: FIRST_KEY + Math.floor(i / INCREMENTS_PER_KEY), by: dice.whole(-3, 4), max: dice.whole(5, 9) },
      timeoutMs: dice.chance(0.8) ? 2000 : dice.whole(1, 5),
      ...(i < INCREMENTS_PER_KEY && { ttlMs: (i + 1) * MONTH_MS }),
      nodes: Array.from({ length: dice.whole(1, 3) }, () => dice.whole(0, shape.nodes - 1)),
    };
  });
}

type CounterOperation = Operation<CounterInput, CounterOutput>;

interface Sent extends Omit<CounterOperation, 'returned'> {
  readonly key: string;
  returned: CounterOperation['returned'];
  /** The attempts that may have been applied, or may still be. */
  inDoubt: number;
}

/** The clients of counters in a linearizable bucket. `checkLinearizableKeys` judges their history. */
export class BoundedCounters {
  private readonly sent: Sent[] = [];
  private readonly expiries = new Map<string, number | undefined>();
  private moment = 0;

  constructor(
    private readonly simulation: Simulation,
    private readonly onAcknowledged: (key: string, result: WriteResult) => void,
  ) {}

  /** An increment that is known not to have been applied is left out, so that the check fails if it was. */
  get history(): readonly Sent[] {
    return this.sent.filter(({ returned, inDoubt }) => returned !== undefined || inDoubt > 0);
  }

  begin(bucket: string): void {
    const { plan, world, isTimeSteady } = this.simulation;
    for (const increment of plan.increments ?? [])
      world.schedule(increment.atMs, LABEL.operation, () => {
        const { by, max, nodes } = increment;
        const sent = this.note(keyName(plan, increment.key), { kind: 'increment', by, min: 0, max }, this.moment++);
        // Retries are recognised only if the clocks do not jump.
        this.send(bucket, increment, sent, isTimeSteady ? nodes : nodes.slice(0, 1));
      });
  }

  private send(bucket: string, increment: Increment, sent: Sent, [node, ...others]: readonly number[]): void {
    if (node === undefined || typeof sent.returned?.output === 'number') return;
    const { simulation } = this;
    const { by, max, nodes, timeoutMs, ttlMs } = increment;
    const { key } = sent;
    const retry = simulation.onceWithin(PATIENCE_MS, () => this.send(bucket, increment, sent, others));
    const machine = simulation.machine(node);
    if (machine.node?.membership.view === undefined) return;
    const calledAt = this.moment++;
    const saw = (current: SiblingView | undefined): void => {
      this.note(key, { kind: 'read' }, calledAt).returned = { at: this.moment++, output: countOf(current) };
    };
    const idempotencyKey = nodes.length > 1 ? `i${sent.process}` : undefined;
    const change = { ...incrementBy(by, { min: 0, max }), keepsTtl: ttlMs !== undefined };
    sent.inDoubt++;
    sendAlone(machine, { bucket, key, change, ttlMs, idempotencyKey, context: undefined, returnValue: true }, timeoutMs)
      .then(
        (result) => {
          const shown = result.siblings?.[0];
          this.onSum(sent, shown);
          if (change.keepsTtl) this.onKeptExpiry(key, shown?.expiresMs);
          this.onAcknowledged(key, result);
          simulation.tally.note('an increment was agreed on');
        },
        (error: unknown) => {
          if (!(error instanceof StoreError)) return simulation.violated('crash', `an increment threw ${error}`);
          if (error.details.outcome === 'not_applied') sent.inDoubt--;
          simulation.tally.note(`an agreed increment ended with ${error.code}`);
          if (!(error instanceof OutOfBounds)) return;
          if (sent.returned !== undefined && sent.returned.at < calledAt)
            simulation.violated('agreement', `${key}: the retry of an applied increment was refused`);
          // A refusal leaves no receipt, so another attempt may still be applied.
          if (sent.inDoubt > 0) saw(error.current);
          else sent.returned = { at: this.moment++, output: countOf(error.current) };
        },
      )
      .then(retry);
  }

  /** All responses to an increment have the sum that it has left. */
  private onSum(sent: Sent, shown: SiblingView | undefined): void {
    const { simulation } = this;
    const sum = countOf(shown);
    const { at = this.moment++, output } = sent.returned ?? {};
    if (shown === undefined) simulation.violated('agreement', `${sent.key}: an increment has returned no sum`);
    if (typeof output === 'object') {
      simulation.tally.note('the retry of an increment returned a sum');
      if (output.sum !== sum)
        simulation.violated('agreement', `${sent.key}: an increment has returned ${output.sum}, and its retry ${sum}`);
    } else sent.returned = { at, output: { sum } };
  }

  /** Only the increment that has created the counter sets its expiry. */
  private onKeptExpiry(key: string, expiresMs: number | undefined): void {
    const firstMs = this.expiries.get(key) ?? expiresMs;
    this.expiries.set(key, firstMs);
    this.simulation.tally.note('an increment with keepttl was agreed on');
    if (expiresMs === undefined || expiresMs !== firstMs)
      this.simulation.violated('agreement', `${key}: with keepttl, the expiry was ${firstMs}, and then ${expiresMs}`);
  }

  private note(key: string, input: CounterInput, calledAt: number): Sent {
    const sent = {
      process: this.sent.length,
      key,
      input,
      calledAt,
      returned: undefined,
      inDoubt: 0,
    };
    this.sent.push(sent);
    return sent;
  }
}

const countOf = (current: SiblingView | undefined): number => (current ? Number(Buffer.from(current.value)) : 0);
