import type { Model, Operation } from './model.ts';

/** The id of the write whose value is there, or null where there is none. */
export type Held = string | null;

/** What must hold for a write to be carried out. */
export type Condition = 'always' | 'absent' | 'present' | { readonly is: Held };

export type RegisterInput =
  | { readonly kind: 'read' }
  /** `fence`: the number that answers give the write. Undefined if nobody was told. */
  | { readonly kind: 'write'; readonly to: Held; readonly when: Condition; readonly fence?: number | undefined }
  /** Writes `to`, and answers with what was there. */
  | { readonly kind: 'swap'; readonly to: string }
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
}

export type RegisterOperation = Operation<RegisterInput, RegisterOutput>;

/**
 * One key of a bucket that refuses conflicts, as its clients see it. The fences grow from write to write: that is
 * promised too, and leaves few orders to try.
 */
export const linearizableRegister: Model<RegisterState, RegisterInput, RegisterOutput> = {
  initial: { value: null, fence: 0 },
  equal: (a, b) => a.value === b.value && a.fence === b.fence,
  step(state, input, output) {
    const shown = valueIn(output);
    const isShown = shown === undefined || shown === state.value;
    switch (input.kind) {
      case 'read':
        return isShown ? state : undefined;
      case 'swap':
        // Another coordinator may have carried it out, and its answer may be lost.
        return isShown && output?.kind !== 'unmet' ? { ...state, value: input.to } : undefined;
      case 'expire':
        return state.value === input.value ? { ...state, value: null } : state;
      case 'write': {
        const isMet = holds(state, input.when);
        if (!isShown || (output !== undefined && output.kind !== (isMet ? 'written' : 'unmet'))) return undefined;
        if (!isMet) return state;
        const { to: value, fence } = input;
        if (fence === undefined) return { ...state, value };
        return fence > state.fence ? { value, fence } : undefined;
      }
    }
  },
  canMatter(input, part) {
    if (input.kind === 'read') return false;
    if (input.kind === 'expire' || input.to === null) return true;
    const { to } = input;
    return part.some((other) => tellsOf(other, to));
  },
  describe: (input, output) => `${describeInput(input)} -> ${describeOutput(output)}`,
};

/** What the answer says was there; undefined if it does not. */
const valueIn = (output: RegisterOutput | undefined): Held | undefined =>
  output === undefined || output.kind === 'written' ? undefined : output.value;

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
