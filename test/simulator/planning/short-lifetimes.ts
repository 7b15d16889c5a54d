import { CLOCK_SKEW_MS_MAX } from '../../../src/features/linearizable/paxos/acceptor.ts';
import { DIGITS, incrementOf, type TypedOperation } from '../workloads/typed-operations.ts';
import { Dice } from '../world/chance.ts';
import type { Plan } from './plan.ts';
import { seedOf } from './swarm.ts';

/** Just longer than three attempts of an operation take, if its client does not rest between them. */
const IDEMPOTENCY_MS = 10_000;
/** Duplicate increments are folded once their receipts take 1/64 of this, which is about ten of them. */
const OBJECT_BYTES = 32 * 1024;
/** No other operation uses these keys. */
const COUNTERS = [2, 4];

/**
 * Receipts of operations on counters, sets and maps expire during the run, and duplicates are folded. Their lifetime
 * stays long if clocks are wrong, since a retry could then seem to come too late.
 */
export function withShortLifetimes(plan: Plan): Plan {
  const { shape, faults, typedOperations } = plan;
  const isWrong = shape.clocks.some(({ offsetMs }) => 2 * Math.abs(offsetMs) > CLOCK_SKEW_MS_MAX);
  if (typedOperations === undefined || isWrong || faults.some(({ kind }) => kind === 'clock')) return plan;
  // A node drops nothing once its clock has drifted from the others.
  const clocks = shape.clocks.map((clock) => ({ ...clock, rate: 1 }));
  return {
    ...plan,
    shape: { ...shape, clocks, idempotencyMs: IDEMPOTENCY_MS, objectBytes: OBJECT_BYTES },
    typedOperations: [...typedOperations.map((one) => ({ ...one, againAfterMs: 0 })), ...drawRetriedIncrements(plan)],
  };
}

/** They are spread over the whole run, also over its long faults, and a node that is cut off accepts them too. */
function drawRetriedIncrements({ seed, shape, healMs, typedOperations = [] }: Plan): readonly TypedOperation[] {
  const dice = new Dice(seedOf(seed, 'short-lifetimes'));
  const aNode = (): number => dice.whole(0, shape.nodes - 1);
  let id = typedOperations.length;
  return COUNTERS.flatMap((key) =>
    Array.from(
      { length: DIGITS },
      (_, digit): TypedOperation => ({
        ...{ id: id++, atMs: dice.next() * healMs, node: aNode(), type: 'counter', key, kind: 'change' },
        ...{ level: 'one', again: [aNode()], isAgainAtOnce: dice.chance(0.3) },
        steps: [{ kind: 'increment', field: '', by: incrementOf(digit) }],
      }),
    ),
  );
}
