import type { Model, Operation } from './model.ts';

/** The id of the write whose value is there, or null where there is none. */
export type Held = string | null;

/** What must hold for a write to be carried out. */
export type Condition = 'always' | 'absent' | 'present' | { readonly is: Held };

interface Readers {
  /** How many answers have seen the written value, if that is known. It stays until all of them have their place. */
  readonly readers?: number;
}

export type RegisterInput =
  | { readonly kind: 'read' }
  /** `fence`: the number that answers give the write. Undefined if nobody was told. */
  | (Readers & {
      readonly kind: 'write';
      readonly to: Held;
      readonly when: Condition;
      readonly fence?: number | undefined;
    })
  /** Writes `to`, and answers with what was there. */
  | (Readers & { readonly kind: 'swap'; readonly to: string })
  /** The value's time is over. */
  | { readonly kind: 'expire'; readonly value: string };

export type RegisterOutput =
  | { readonly kind: 'value'; readonly value: Held }
  | { readonly kind: 'written' }
  /** The condition did not hold. `value`: what was there instead, if the answer says so. */
  | { readonly kind: 'unmet'; readonly value?: Held | undefined };

interface RegisterState {
  readonly value: Held;
  /** The greatest one so far. */
  readonly fence: number;
  /** The {@link Readers} of the value that are still to come. */
  readonly readers?: number | undefined;
}

export type RegisterOperation = Operation<RegisterInput, RegisterOutput>;

/**
 * One key of a bucket that refuses conflicts, as its clients see it. The fences grow from write to write: that is
 * promised too, and leaves few orders to try.
 */
export const linearizableRegister: Model<RegisterState, RegisterInput, RegisterOutput> = {
  initial: { value: null, fence: 0 },
  equal: (a, b) => a.value === b.value && a.fence === b.fence && a.readers === b.readers,
  step(state, input, output) {
    const seen = valueSeenBy(input, output);
    if (seen !== undefined && seen !== state.value) return undefined;
    const kept = seen !== undefined && state.readers ? { ...state, readers: state.readers - 1 } : state;
    const replaced = (value: Held, readers?: number, fence = state.fence): RegisterState | undefined =>
      kept.readers ? undefined : { value, fence, readers };
    switch (input.kind) {
      case 'read':
        return kept;
      case 'swap':
        // Another coordinator may have carried it out, and its answer may be lost.
        return output?.kind === 'unmet' ? undefined : replaced(input.to, input.readers);
      case 'expire':
        return state.value === input.value ? replaced(null) : kept;
      case 'write': {
        const { to, when, readers, fence } = input;
        const isMet = holds(state, when);
        if (output !== undefined && output.kind !== (isMet ? 'written' : 'unmet')) return undefined;
        if (!isMet) return kept;
        return fence === undefined || fence > state.fence ? replaced(to, readers, fence) : undefined;
      }
    }
  },
  canMatter(input, part) {
    if (input.kind === 'read') return false;
    if (input.kind === 'expire' || input.to === null) return true;
    const { to } = input;
    return part.some((other) => tellsOf(other, to));
  },
  onlyReads: ({ input, returned }) => input.kind === 'read' || returned?.output.kind === 'unmet',
  describe: (input, output) => `${describeInput(input)} -> ${describeOutput(output)}`,
};

/** What the answer says was there; undefined if it does not. */
const valueIn = (output: RegisterOutput | undefined): Held | undefined =>
  output === undefined || output.kind === 'written' ? undefined : output.value;

/** The value that the answer proves to have been there; undefined if it proves none. */
export function valueSeenBy(input: RegisterInput, output: RegisterOutput | undefined): Held | undefined {
  const isSwapped = input.kind === 'write' && output?.kind === 'written';
  return isSwapped && typeof input.when === 'object' ? input.when.is : valueIn(output);
}

function holds({ value }: RegisterState, condition: Condition): boolean {
  if (condition === 'always') return true;
  if (condition === 'absent' || condition === 'present') return (value === null) === (condition === 'absent');
  return value === condition.is;
}

/** Whether the operation's answer, or its effect, may be due to this value having been there. */
function tellsOf({ input, returned }: RegisterOperation, value: string): boolean {
  if (input.kind === 'expire') return input.value === value;
  const output = returned?.output;
  const shown = valueIn(output);
  if (shown !== undefined) return shown === value;
  // Of a condition that did not hold, any other value may be the reason.
  if (output?.kind === 'unmet') return true;
  const when = input.kind === 'write' ? input.when : 'always';
  return when === 'present' || (typeof when === 'object' && when.is === value);
}

function describeInput(input: RegisterInput): string {
  if (input.kind === 'read') return 'read';
  if (input.kind === 'expire') return `${input.value} expires`;
  if (input.kind === 'swap') return `swap for ${input.to}`;
  const { to, when, fence } = input;
  const condition = typeof when === 'object' ? ` if it is ${when.is}` : when === 'always' ? '' : ` if ${when}`;
  return `${to === null ? 'delete' : `put ${to}`}${condition}${fence === undefined ? '' : `, fence ${fence}`}`;
}

function describeOutput(output: RegisterOutput | undefined): string {
  if (output === undefined) return 'may have happened';
  const value = valueIn(output);
  const shown = value === undefined ? '' : (value ?? 'nothing');
  if (output.kind === 'unmet') return `refused${shown && `, ${shown} is there`}`;
  return output.kind === 'written' ? 'done' : shown;
}
