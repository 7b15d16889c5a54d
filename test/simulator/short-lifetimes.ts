import { CLOCK_SKEW_MS_MAX } from '../../src/core/paxos/acceptor.ts';
import type { Plan } from './plan.ts';

/** Just longer than clients retry an operation on a counter, set or map. */
const IDEMPOTENCY_MS = 20_000;
/** Duplicate increments are folded once their receipts take 1/64 of this, which is about ten of them. */
const OBJECT_BYTES = 32 * 1024;

/**
 * Receipts of operations on counters, sets and maps expire during the run, and duplicates are folded. Their lifetime
 * stays long if clocks are wrong, since a retry could then seem to come too late.
 */
export function withShortLifetimes(plan: Plan): Plan {
  const { shape, faults } = plan;
  const isWrong = shape.clocks.some(({ offsetMs }) => 2 * Math.abs(offsetMs) > CLOCK_SKEW_MS_MAX);
  if (plan.typedOperations === undefined || isWrong || faults.some(({ kind }) => kind === 'clock')) return plan;
  return { ...plan, shape: { ...shape, idempotencyMs: IDEMPOTENCY_MS, objectBytes: OBJECT_BYTES } };
}
