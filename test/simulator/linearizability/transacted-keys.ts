/**
 * A few keys as one object, whose operations are transactions. A history of it is linearizable exactly if they are
 * strictly serializable. A single request is a transaction of one item.
 */
import type { Model } from './model.ts';

export interface ModelItem {
  readonly key: number;
  readonly change:
    | 'check'
    | 'delete'
    | { readonly put: number; readonly expires?: boolean }
    | { readonly add: number }
    | { readonly patch: number };
  /** A number is the id of the write whose `ETag` the value must have. */
  readonly when?: 'absent' | 'present' | number | undefined;
}

export type TransactionInput =
  /** Counters must not fall below 0. A patch replaces a value that is there, and keeps its expiry. */
  | { readonly kind: 'write'; readonly id: number; readonly items: readonly ModelItem[] }
  /** One attempt at the write with this id. A later one may still apply it. */
  | { readonly kind: 'refusal'; readonly id: number; readonly item: ModelItem }
  | { readonly kind: 'read'; readonly keys: readonly number[] }
  /** Of the value that this write has put, even if increments or patches have followed. */
  | { readonly kind: 'expire'; readonly id: number; readonly key: number };

/** What a read has found, or the sums that the increments of a write have left. Null: no value. */
export type TransactionOutput = readonly (number | null)[];

interface Cell {
  readonly value: number;
  readonly writer: number;
  readonly expiresWith: number | undefined;
}

interface State {
  readonly cells: readonly (Cell | undefined)[];
  /** The ids of the applied writes, ascending. */
  readonly applied: readonly number[];
}

export const transactedKeys: Model<State, TransactionInput, TransactionOutput> = {
  initial: { cells: [], applied: [] },
  step(state, input, output) {
    const { cells, applied } = state;
    switch (input.kind) {
      case 'read':
        return matches(
          input.keys.map((key) => cells[key]?.value ?? null),
          output,
        )
          ? state
          : undefined;
      case 'refusal':
        return isRefused(cells, input.item) && !applied.includes(input.id) ? state : undefined;
      case 'expire':
        return cells[input.key]?.expiresWith === input.id
          ? { cells: cells.with(input.key, undefined), applied }
          : undefined;
      case 'write':
        return afterWrite(state, input.id, input.items, output);
    }
  },
  equal: (a, b) => textOf(a) === textOf(b),
  onlyReads: ({ input }) => input.kind === 'read' || input.kind === 'refusal',
  describe: (input, output) => `${JSON.stringify(input)} -> ${JSON.stringify(output) ?? 'unknown'}`,
};

function afterWrite(state: State, id: number, items: readonly ModelItem[], output: TransactionOutput | undefined) {
  if (items.some((item) => isRefused(state.cells, item))) return undefined;
  const cells = [...state.cells];
  const sums: number[] = [];
  for (const { key, change } of items) {
    if (change === 'check') continue;
    if (change === 'delete') cells[key] = undefined;
    else if ('put' in change)
      cells[key] = { value: change.put, writer: id, expiresWith: change.expires ? id : undefined };
    else if ('patch' in change) cells[key] = { value: change.patch, writer: id, expiresWith: cells[key]?.expiresWith };
    else {
      const value = (cells[key]?.value ?? 0) + change.add;
      cells[key] = { value, writer: id, expiresWith: cells[key]?.expiresWith };
      sums.push(value);
    }
  }
  return matches(sums, output) ? { cells, applied: [...state.applied, id].sort((a, b) => a - b) } : undefined;
}

function isRefused(cells: State['cells'], { key, change, when }: ModelItem): boolean {
  const cell = cells[key];
  if (
    when === 'absent'
      ? cell !== undefined
      : when === 'present'
        ? cell === undefined
        : when !== undefined && when !== cell?.writer
  )
    return true;
  if (typeof change === 'string') return false;
  return 'patch' in change ? cell === undefined : 'add' in change && (cell?.value ?? 0) + change.add < 0;
}

const matches = (found: TransactionOutput, told: TransactionOutput | undefined): boolean =>
  told === undefined || (told.length === found.length && told.every((one, at) => one === found[at]));

const texts = new WeakMap<State, string>();

function textOf(state: State): string {
  const text = texts.get(state) ?? JSON.stringify([{ ...state.cells }, state.applied]);
  texts.set(state, text);
  return text;
}
