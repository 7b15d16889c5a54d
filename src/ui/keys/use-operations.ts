/** The operations on a counter, set or map, from the user's click until the cluster has confirmed them. */

import { useState } from 'preact/hooks';
import type { CrdtType } from '../../core/versions/version.ts';
import { signal, useSignal } from '../signal.ts';
import { useUnsaved } from '../unsaved.ts';
import type { Attempt, AttemptRecord } from './attempts.ts';
import { type Address, newName, type Seen } from './key-client.ts';
import { type Update, updateCrdt } from './key-writer.ts';
import { fieldsIn, holds, type Operation, textOfField, valueOfField } from './value-text.ts';

/** With a `field`, the step concerns that field of a map. */
export type Step = { readonly field?: string | undefined } & (
  | { readonly kind: 'increment'; readonly by: number }
  | { readonly kind: 'add' | 'remove'; readonly member: string }
  | { readonly kind: 'create'; readonly field: string; readonly text: string }
  | { readonly kind: 'drop'; readonly field: string }
);

export interface Pending {
  readonly id: string;
  readonly type: CrdtType;
  readonly step: Step;
  /** That of the read which the user saw, so that a removal takes nothing later, even when it is repeated. */
  readonly context: string | undefined;
  readonly attempt?: Attempt | undefined;
}

export interface Operations {
  readonly pending: readonly Pending[];
  readonly isBusy: boolean;
  readonly error: unknown;
  /** The same step as one that has failed is its retry. `done` is called once it is stored and shown. */
  readonly submit: (type: CrdtType, step: Step, done?: () => void) => void;
  readonly retry: (pending: Pending) => void;
  readonly discard: (pending: Pending) => void;
  /** Sets a plain field of a map. That is never pending: its input keeps the text until it is `done`. */
  readonly assign: (field: string, value: unknown, check: (found: Operation) => void, done: () => void) => void;
}

/** For each key, the end of the operations that are being sent. They go on after the user has left the key. */
const queues = signal<ReadonlyMap<string, Promise<void>>>(new Map());

/** Operations are sent one at a time and in order, so that the user can type on while they take their time. */
export function useOperations(address: Address, seen: Seen | undefined, changed: () => Promise<void>): Operations {
  const unsaved = useUnsaved<readonly Pending[]>(address, 'operations');
  const [error, setError] = useState<unknown>(undefined);
  const queueName = JSON.stringify(address);
  useSignal(queues);
  const isBusy = (): boolean => queues.value.has(queueName);
  const all = (): readonly Pending[] => unsaved.get() ?? [];
  const find = (id: string): Pending | undefined => all().find((one) => one.id === id);
  const replace = (id: string, change: (pending: Pending) => Pending | readonly []): void => {
    const next = all().flatMap((one) => (one.id === id ? change(one) : one));
    unsaved.set(next.length === 0 ? undefined : next);
  };
  const shown = seen ?? { versions: [] };
  const enqueue = (work: () => Promise<void>): void => {
    if (!isBusy()) setError(undefined);
    const end: Promise<void> = (queues.value.get(queueName) ?? Promise.resolve())
      .then(work)
      .catch(setError)
      .finally(() => queues.set(new Map([...queues.value].filter(([, last]) => last !== end))));
    queues.set(new Map(queues.value).set(queueName, end));
  };
  const send = ({ id, type, step, context }: Pending, done?: () => void): void =>
    enqueue(async () => {
      if (find(id) === undefined) return;
      const record: AttemptRecord = {
        get: () => find(id)?.attempt,
        set: (attempt) => replace(id, (one) => ({ ...one, attempt })),
      };
      const update = { type, ...updateOf(step), seen: { ...shown, ...(context !== undefined && { context }) } };
      // Others may have undone any other step since its first attempt, so its repetition must be applied anew.
      await updateCrdt(address, update, step.kind === 'increment' ? record : undefined)
        .then(() => replace(id, () => []))
        .finally(changed);
      done?.();
    });
  return {
    pending: all(),
    isBusy: isBusy(),
    error,
    submit: (type, step, done) => {
      const same = all().find((one) => JSON.stringify([one.type, one.step]) === JSON.stringify([type, step]));
      const pending = { id: newName(), type, step, context: shown.context, attempt: same?.attempt };
      unsaved.set([...all().filter((one) => one !== same), pending]);
      send(pending, done);
    },
    retry: (pending) => {
      replace(pending.id, () => pending);
      send(pending);
    },
    discard: ({ id }) => {
      replace(id, () => []);
      setError(undefined);
    },
    assign: (field, assign, check, done) =>
      enqueue(async () => {
        const operation = { update: { [field]: { assign } } };
        const checkField = (current: Operation): void => check(fieldsIn(current).get(field) ?? {});
        await updateCrdt(address, { type: 'map', operation, seen: shown, check: checkField }).finally(changed);
        done();
      }),
  };
}

function updateOf(step: Step): Pick<Update, 'operation' | 'check'> {
  const { field } = step;
  const at = (operation: Operation): Operation =>
    field === undefined ? operation : { update: { [field]: operation } };
  switch (step.kind) {
    case 'increment':
      return { operation: at({ increment: step.by }) };
    case 'add':
    case 'remove':
      return { operation: at({ [step.kind]: [step.member] }) };
    case 'drop':
      return { operation: { remove: [field] } };
    case 'create': {
      const assign = valueOfField(step.text);
      const check = (current: Operation): void => {
        const found = fieldsIn(current).get(step.field);
        if (found !== undefined && !holds(found, textOfField(assign)))
          throw new Error(`The field ${field} is there already: change it in the list above.`);
      };
      return { operation: at({ assign }), check };
    }
  }
}
