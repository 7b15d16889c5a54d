/** What the user has typed into the editor of a set or map, and has not submitted. */

import type { CrdtType } from '../../core/versions/version.ts';
import { useUnsaved } from '../unsaved.ts';
import type { Address } from './key-client.ts';
import { fieldsIn, holdsOneOf, type Operation, showsText } from './value-text.ts';

/** The input for a new member, for a new field, or for the value of a plain field. */
export interface Slot {
  readonly role: 'member' | 'field' | 'value';
  /** The field of a map to which the input belongs. */
  readonly field?: string | undefined;
}

export interface Typed {
  readonly text: string;
  /** The name of a new field. */
  readonly name?: string;
  /** The value that the text replaces. */
  readonly from?: string;
  /** The value of an unconfirmed write. If the field holds it, that is the user's own change. */
  readonly sent?: string;
}

export type Input = Slot & Typed;

export interface Inputs {
  readonly all: () => readonly Input[];
  readonly get: (slot: Slot) => Typed | undefined;
  readonly set: (slot: Slot, typed: Typed | undefined) => void;
}

/** `made`: the operation that would create the current value. */
export function useInputs(address: Address, made: Operation): Inputs {
  const unsaved = useUnsaved<readonly Input[]>(address, 'inputs', (inputs) =>
    inputs.every((one) => isSpent(one, made)),
  );
  const all = (): readonly Input[] => unsaved.get() ?? [];
  const get = (slot: Slot): Input | undefined =>
    all().find(({ role, field }) => role === slot.role && field === slot.field);
  const set = (slot: Slot, typed: Typed | undefined): void => {
    const replaced = get(slot);
    const next = [...all().filter((one) => one !== replaced), ...(typed === undefined ? [] : [{ ...slot, ...typed }])];
    unsaved.set(next.length === 0 ? undefined : next);
  };
  return { all, get, set };
}

function isSpent({ role, field = '', name = '', text, from, sent }: Input, made: Operation): boolean {
  if (role !== 'value') return name === '' && text === '';
  const found = fieldsIn(made).get(field) ?? {};
  return showsText(found, text) && holdsOneOf(found, [from, sent]);
}

/**
 * The fields that the editor of a map shows. A set is gone with its last member, but keeps its row while it has an
 * input, even an empty one.
 */
export function shownFields(made: Operation, inputs: Inputs): ReadonlyMap<string, Operation> {
  const sets = inputs.all().flatMap(({ role, field }) => (role === 'member' && field !== undefined ? field : []));
  const fields = new Map([...sets.map((field) => [field, { add: [] }] as const), ...fieldsIn(made)]);
  return new Map([...fields].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** The input for which the editor of this type has no place, because its key or field is gone or of another type. */
export function strandedInputs(type: CrdtType | undefined, made: Operation, inputs: Inputs): readonly Input[] {
  const isShown = ({ role, field }: Input): boolean => {
    if (field === undefined) return type === (role === 'member' ? 'set' : 'map');
    return type === 'map' && (role === 'member' ? 'add' : 'assign') in (shownFields(made, inputs).get(field) ?? {});
  };
  return inputs.all().filter((input) => !isShown(input) && !isSpent(input, made));
}
