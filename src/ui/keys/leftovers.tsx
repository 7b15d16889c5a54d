import type { VNode } from 'preact';
import { DestructiveButton } from '../destructive-button.tsx';
import { Outcome } from '../shared.tsx';
import { isForgotten } from './attempts.ts';
import type { Input, Inputs } from './use-inputs.ts';
import type { Operations, Pending, Step } from './use-operations.ts';

export interface LeftoversProps {
  readonly operations: Operations;
  readonly inputs: Inputs;
  readonly stranded: readonly Input[];
  readonly isWritable: boolean;
}

/** The changes of a counter, set or map that are not stored. They are shown whatever has become of the key. */
export function Leftovers({ operations, inputs, stranded, isWritable }: LeftoversProps): VNode {
  return (
    <>
      {operations.pending.map((pending) => (
        <div key={pending.id} class="row leftover" role="status">
          <span>
            {operations.isBusy ? 'Sending' : 'Not confirmed'}: <span class="mono">{wordsOf(pending.step)}</span>
          </span>
          {!operations.isBusy && <Choices pending={pending} operations={operations} isWritable={isWritable} />}
        </div>
      ))}
      {stranded.map((input) => (
        <div key={`${input.role} ${input.field}`} class="row leftover" role="status">
          <span>
            Typed, but its place is gone:{' '}
            <span class="mono">{[input.field ?? input.name ?? [], input.text].flat().join(' = ')}</span>
          </span>
          <DestructiveButton onClick={() => inputs.set(input, undefined)}>Discard</DestructiveButton>
        </div>
      ))}
      <Outcome error={operations.error} />
    </>
  );
}

interface ChoicesProps extends Pick<LeftoversProps, 'operations' | 'isWritable'> {
  readonly pending: Pending;
}

function Choices({ pending, operations: { retry, discard }, isWritable }: ChoicesProps): VNode {
  const { attempt } = pending;
  const isOld = attempt !== undefined && isForgotten(attempt);
  return (
    <>
      {isOld ? (
        <DestructiveButton disabled={!isWritable} onClick={() => retry({ ...pending, attempt: undefined })}>
          Apply it as a new change
        </DestructiveButton>
      ) : (
        <button type="button" disabled={!isWritable} onClick={() => retry(pending)}>
          Try again
        </button>
      )}
      <DestructiveButton onClick={() => discard(pending)}>Discard</DestructiveButton>
      {attempt !== undefined && (
        <small>
          {isOld
            ? 'It may be counted already, and only the value can tell now.'
            : 'It may be counted already. Until you discard it, the same step again is its retry, and counts once.'}
        </small>
      )}
    </>
  );
}

function wordsOf(step: Step): string {
  const place = step.field === undefined ? '' : `${step.field}: `;
  switch (step.kind) {
    case 'increment':
      return `${place}${step.by < 0 ? 'subtract' : 'add'} ${Math.abs(step.by)}`;
    case 'add':
    case 'remove':
      return `${place}${step.kind} ${step.member}`;
    case 'create':
      return `${step.field} = ${step.text}`;
    case 'drop':
      return `remove ${step.field}`;
  }
}
