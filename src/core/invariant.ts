/** A bug in this program, never bad input. It crashes the process and fails a simulation. */
export class InvariantViolation extends Error {
  override readonly name = 'InvariantViolation';
}

/** `what` says what must hold. */
export function invariant(condition: boolean, what: string): asserts condition {
  if (!condition) throw new InvariantViolation(what);
}

/** Exhaustiveness check at the end of a `switch` over a union: it compiles only if every member is handled. */
export function unreachable(value: never): never {
  throw new InvariantViolation(`unreachable: ${JSON.stringify(value)}`);
}
