/** Anything but undefined, which means "nobody knows" of an output and "not allowed" of a state. */
export type Defined = NonNullable<unknown> | null;

/** What one client asked and was told. Times are of any unit; only their order counts. */
export interface Operation<I, O extends Defined> {
  readonly process: number | string;
  readonly input: I;
  readonly calledAt: number;
  /**
   * Undefined: the operation took effect at some moment after its call, or never. An operation that is known to have
   * had no effect and whose answer shows nothing (a refused write) is left out of the history.
   */
  readonly returned: { readonly at: number; readonly output: O } | undefined;
}

/** What an object does when its operations come one at a time. Pure: states are never changed. */
export interface Model<S extends Defined, I, O extends Defined> {
  readonly initial: S;
  /**
   * The state after the operation, or undefined when it cannot give this output here. `output` is undefined when nobody
   * knows it: then the operation does here what it would do.
   */
  step(state: S, input: I, output: O | undefined): S | undefined;
  /** Whether the object behaves the same in both from here on. `Object.is` if left out. */
  equal?(a: S, b: S): boolean;
  /**
   * Parts that do not affect each other (keys, say): a history is linearizable when each of them is (Herlihy and Wing,
   * theorem 1).
   */
  partition?(history: readonly Operation<I, O>[]): readonly (readonly Operation<I, O>[])[];
  /**
   * Whether an operation that had this input and was not answered may explain any answer of its part of the history; if
   * left out, always. A write of what nobody was shown may not: most operations that timed out are set aside by this,
   * and the search is short.
   */
  canMatter?(input: I, part: readonly Operation<I, O>[]): boolean;
  /** Whether an answered operation has changed nothing. This speeds up the search, and affects no verdict. */
  onlyReads?(operation: Operation<I, O>): boolean;
  /** One operation in a few words, for people. */
  describe(input: I, output: O | undefined): string;
}

/** The history cut by what the operations are about, each part in the order of the history. */
export function partitionBy<T>(history: readonly T[], keyOf: (operation: T) => string): readonly (readonly T[])[] {
  const parts = new Map<string, T[]>();
  for (const operation of history) {
    const key = keyOf(operation);
    const part = parts.get(key);
    if (part === undefined) parts.set(key, [operation]);
    else part.push(operation);
  }
  return [...parts.values()];
}

export type CasInput<V> =
  | { readonly kind: 'read' }
  | { readonly kind: 'write'; readonly value: V }
  | { readonly kind: 'cas'; readonly from: V; readonly to: V };

export type CasOutput<V> =
  | { readonly kind: 'value'; readonly value: V }
  | { readonly kind: 'written' }
  /** Whether the register held `from`, and so holds `to` now. */
  | { readonly kind: 'compared'; readonly isEqual: boolean };

/**
 * One register that can be read, written, and written if it holds a certain value.
 *
 * Any unanswered write may matter: one of a value that nobody was shown is what made a comparison fail.
 */
export function casRegister<V extends string | number | null>(initial: V): Model<V, CasInput<V>, CasOutput<V>> {
  return {
    initial,
    step: (state, input, output) => {
      switch (input.kind) {
        case 'read':
          return output === undefined || (output.kind === 'value' && output.value === state) ? state : undefined;
        case 'write':
          return output === undefined || output.kind === 'written' ? input.value : undefined;
        case 'cas': {
          const isEqual = input.from === state;
          if (output !== undefined && (output.kind !== 'compared' || output.isEqual !== isEqual)) return undefined;
          return isEqual ? input.to : state;
        }
      }
    },
    describe: (input, output) => `${describeInput(input)} -> ${describeOutput(output)}`,
  };
}

function describeInput(input: CasInput<unknown>): string {
  if (input.kind === 'read') return 'read';
  return input.kind === 'write' ? `write ${input.value}` : `cas ${input.from} to ${input.to}`;
}

function describeOutput(output: CasOutput<unknown> | undefined): string {
  if (output === undefined) return 'unknown';
  if (output.kind === 'compared') return output.isEqual ? 'equal' : 'unequal';
  return output.kind === 'value' ? `${output.value}` : 'ok';
}

/** `name`: whose settings (a bucket, say). A write replaces all of them. */
export type SettingsInput<V> =
  | { readonly kind: 'read'; readonly name: string }
  | { readonly kind: 'write'; readonly name: string; readonly value: V };

export type SettingsOutput<V> = { readonly kind: 'value'; readonly value: V } | { readonly kind: 'written' };

/**
 * Settings under names, as metadata commands change them and fresh reads show them: each name is a register of its own.
 *
 * A command that was refused is left out of the history; one that timed out has no answer. Values that are objects need
 * `equal`: those that went through a log come back as other objects.
 */
export function settingsRegister<V extends Defined>(
  initial: V,
  equal: (a: V, b: V) => boolean = Object.is,
): Model<V, SettingsInput<V>, SettingsOutput<V>> {
  return {
    initial,
    equal,
    step: (state, input, output) => {
      if (input.kind === 'write') return output === undefined || output.kind === 'written' ? input.value : undefined;
      return output === undefined || (output.kind === 'value' && equal(output.value, state)) ? state : undefined;
    },
    canMatter: (input, part) =>
      input.kind === 'write' &&
      part.some(({ returned }) => returned?.output.kind === 'value' && equal(returned.output.value, input.value)),
    partition: (history) => partitionBy(history, ({ input }) => input.name),
    describe: (input, output) => {
      const value = input.kind === 'read' ? '' : ` ${JSON.stringify(input.value)}`;
      const answer = output?.kind === 'value' ? JSON.stringify(output.value) : output === undefined ? 'unknown' : 'ok';
      return `${input.kind} ${input.name}${value} -> ${answer}`;
    },
  };
}

export type KeyValueInput =
  | { readonly kind: 'get'; readonly key: string }
  | { readonly kind: 'put' | 'append'; readonly key: string; readonly value: string };

/** What a get shows; of a put or an append that it was done. */
export type KeyValueOutput = { readonly kind: 'value'; readonly value: string } | { readonly kind: 'written' };

/** Strings under keys, each of them empty at first. The state is that of one key: keys are checked one by one. */
export const keyValue: Model<string, KeyValueInput, KeyValueOutput> = {
  initial: '',
  step: (state, input, output) => {
    if (input.kind === 'get') {
      return output === undefined || (output.kind === 'value' && output.value === state) ? state : undefined;
    }
    if (output !== undefined && output.kind !== 'written') return undefined;
    return input.kind === 'put' ? input.value : state + input.value;
  },
  canMatter: (input, part) =>
    input.kind !== 'get' &&
    part.some(({ returned }) => returned?.output.kind === 'value' && returned.output.value.includes(input.value)),
  partition: (history) => partitionBy(history, ({ input }) => input.key),
  describe: (input, output) => {
    const value = input.kind === 'get' ? '' : ` ${JSON.stringify(input.value)}`;
    const answer = output?.kind === 'value' ? JSON.stringify(output.value) : output === undefined ? 'unknown' : 'ok';
    return `${input.kind} ${input.key}${value} -> ${answer}`;
  },
};
