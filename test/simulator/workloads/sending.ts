import type { WriteRequest, WriteResult } from '../../../src/replication/coordinator/api.ts';
import type { Machine } from '../world/machine.ts';

type Write = Omit<WriteRequest, 'timeoutMs'>;

/** Sends a write to the node that runs on the machine, as {@link Machine.ask} does. */
export type Send = (machine: Machine, write: Write, timeoutMs: number) => Promise<WriteResult>;

export const sendAlone: Send = (machine, write, timeoutMs) =>
  machine.ask(({ keys }, leftOf) => keys.write({ ...write, timeoutMs: leftOf(timeoutMs) }));

interface Waiting {
  readonly write: Write;
  readonly timeoutMs: number;
  readonly resolve: (result: WriteResult) => void;
  readonly reject: (error: unknown) => void;
}

/** The writes that `begin` sends go as one batch, to the machine of the first one. */
export function sendTogether(begin: (send: Send) => void): void {
  const waiting: Waiting[] = [];
  let to: Machine | undefined;
  begin((machine, write, timeoutMs) => {
    to ??= machine;
    return new Promise((resolve, reject) => waiting.push({ write, timeoutMs, resolve, reject }));
  });
  to?.ask(async ({ keys }, leftOf) => {
    const writes = waiting.map(({ write, timeoutMs }) => ({ ...write, timeoutMs: leftOf(timeoutMs) }));
    for (const [index, result] of keys.writeAll(writes).entries())
      result.then(waiting[index]?.resolve, waiting[index]?.reject);
  }).catch((error: unknown) => {
    for (const { reject } of waiting) reject(error);
  });
}

/** Operations as they are sent: those of a batch with its first one. */
export function batchesOf<T extends { readonly id: number; readonly batch?: number }>(
  operations: readonly T[],
): readonly (readonly [T, ...T[]])[] {
  const batches = new Map<number, [T, ...T[]]>();
  for (const operation of operations) {
    const { id, batch = id } = operation;
    const first = batches.get(batch);
    if (first === undefined) batches.set(batch, [operation]);
    else first.push(operation);
  }
  return [...batches.values()];
}
