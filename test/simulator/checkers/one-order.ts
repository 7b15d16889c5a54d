import { checkLinearizable } from '../linearizability/check-linearizable.ts';
import { type CasInput, type CasOutput, casRegister, type Operation } from '../linearizability/model.ts';
import { NEVER, type RacingRead, type RacingWrite } from '../workloads/race.ts';

/** The id of a put, or null for no value. */
type Value = number | null;
type Request = Operation<CasInput<Value>, CasOutput<Value>>;

/** No read tells the puts apart that none has shown. With one value for all, the search need not try their orders. */
const UNREAD = -1;
/** Later than all requests. */
const END_MS = Number.MAX_SAFE_INTEGER;

/** Why blind puts, deletes and reads of one value at most do not behave like a register. Undefined if they do. */
export function whyNoOrder(writes: readonly RacingWrite[], reads: readonly RacingRead[]): string | undefined {
  const register = casRegister<Value>(null);
  const shown = new Set(reads.map((read) => read.shown[0]?.operation.id));
  const requests = [...writes.map((write) => requestOfWrite(write, shown)), ...reads.map(requestOfRead)];
  const verdict = checkLinearizable(register, requests);
  if (verdict.kind === 'linearizable') return undefined;
  if (verdict.kind === 'unknown') return 'the search for an order was too long';
  const describe = ({ process, input, returned }: Request): string =>
    `${process}: ${register.describe(input, returned?.output)}`;
  return `no order explains ${describe(verdict.blocked)}, after ${verdict.prefix.map(describe).join('; ')}`;
}

function requestOfWrite(
  { operation: { id, kind }, beganMs, majorityAcknowledgedMs: at }: RacingWrite,
  shown: ReadonlySet<number | undefined>,
): Request {
  const value = shown.has(id) ? id : UNREAD;
  const returned = at === NEVER ? undefined : ({ at, output: { kind: 'written' } } as const);
  return {
    process: `#${id}`,
    input: { kind: 'write', value: kind === 'put' ? value : null },
    calledAt: beganMs,
    returned,
  };
}

function requestOfRead({ name, beganMs, endedMs, shown }: RacingRead): Request {
  const output = { kind: 'value', value: shown[0]?.operation.id ?? null } as const;
  const returned = { at: Math.min(endedMs, END_MS), output };
  return { process: name, input: { kind: 'read' }, calledAt: Math.min(beganMs, END_MS - 1), returned };
}
