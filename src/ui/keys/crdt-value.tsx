import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { CrdtType } from '../../core/versions/version.ts';
import { DestructiveButton } from '../destructive-button.tsx';
import { Name } from '../name.tsx';
import { useOneStop } from '../one-stop.ts';
import { Form, Lines, Text } from '../shared.tsx';
import { withLineEnds } from '../text-diff.ts';
import { useSteadyRows } from './steady-rows.ts';
import { type Inputs, shownFields, type Typed } from './use-inputs.ts';
import type { Operations } from './use-operations.ts';
import {
  holdsOneOf,
  isBrokenJson,
  isJson,
  isKeptAsText,
  type Operation,
  readingsOfField,
  textOfField,
  typeOfField,
} from './value-text.ts';

export interface CrdtValueProps {
  readonly type: CrdtType;
  /** The operation that would create the current value. */
  readonly made: Operation;
  readonly operations: Operations;
  readonly inputs: Inputs;
}

interface PartProps extends CrdtValueProps {
  /** Set if the part is a field of a map. */
  readonly field?: string;
}

export function CrdtValue(props: CrdtValueProps): VNode {
  const Part = PARTS[props.type];
  return <Part {...props} />;
}

const PARTS: Readonly<Record<CrdtType, (props: PartProps) => VNode>> = { counter: Counter, set: Members, map: Fields };

export const DATA_TYPES = Object.keys(PARTS);

export const isDataType = (name: string): name is CrdtType => Object.hasOwn(PARTS, name);

function Counter({ type, field, made, operations: { isBusy, submit } }: PartProps): VNode {
  const [step, setStep] = useState('1');
  const amount = Number(step);
  const isInteger = step !== '' && Number.isSafeInteger(amount);
  const increment = (by: number): void => submit(type, { kind: 'increment', field, by });
  return (
    <div class="row counter">
      <output>{Number(made.increment ?? 0).toLocaleString('en')}</output>
      <label>
        Step
        <input inputMode="numeric" size={5} value={step} onInput={(event) => setStep(event.currentTarget.value)} />
      </label>
      <button type="button" disabled={isBusy || !isInteger} onClick={() => increment(-amount)}>
        Subtract
      </button>
      <button type="button" disabled={isBusy || !isInteger} onClick={() => increment(amount)}>
        Add
      </button>
    </div>
  );
}

/** Larger sets are better searched by a program. */
const MEMBERS_SHOWN = 500;

function Members({ type, field, made, operations: { isBusy, submit }, inputs }: PartProps): VNode {
  const slot = { role: 'member', field } as const;
  const typed = (): string => inputs.get(slot)?.text ?? '';
  const text = typed();
  const enter = (text: string): void => inputs.set(slot, { text });
  const stops = useOneStop<HTMLUListElement>();
  const members = (made.add ?? []) as readonly string[];
  const { rows, handlers } = useSteadyRows(members.slice(0, MEMBERS_SHOWN).map((member) => [member, undefined]));
  const add = (): void => {
    if (typed() !== '') submit(type, { kind: 'add', field, member: typed() });
    enter('');
  };
  const remove = (member: string): void => {
    // Keeps the row of a field that loses its last member.
    enter(text);
    submit(type, { kind: 'remove', field, member });
  };
  return (
    <Form onSubmit={add}>
      <ul class="members" ref={stops} {...handlers}>
        {rows.map(({ name: member, isRemoved }) => (
          <li key={member} class={isRemoved ? 'removed' : ''}>
            <span class="mono">
              <Name text={member} />
            </span>
            <DestructiveButton
              class="quiet"
              disabled={isBusy}
              aria-label={`Remove ${member}`}
              onClick={() => remove(member)}
            >
              ×
            </DestructiveButton>
          </li>
        ))}
      </ul>
      {members.length > MEMBERS_SHOWN && (
        <p class="soft">
          {MEMBERS_SHOWN} of {members.length} members are shown.
        </p>
      )}
      <div class="row">
        <Text label="New member" value={text} onInput={enter} />
        <button type="submit" disabled={text === ''}>
          Add
        </button>
      </div>
    </Form>
  );
}

const NEW_FIELD = { role: 'field' } as const;

function Fields(props: PartProps): VNode {
  const { type, made, operations, inputs } = props;
  const { isBusy, submit } = operations;
  const { name = '', text = '' } = inputs.get(NEW_FIELD) ?? {};
  const { rows, handlers } = useSteadyRows([...shownFields(made, inputs)]);
  const enter = (name: string, text: string): void => inputs.set(NEW_FIELD, { name, text });
  const add = (): void => {
    const { name: field = '', text = '' } = inputs.get(NEW_FIELD) ?? {};
    if (field === '') return;
    submit(type, { kind: 'create', field, text });
    enter('', '');
  };
  const remove = (field: string): void =>
    submit(type, { kind: 'drop', field }, () => {
      for (const input of inputs.all()) if (input.field === field) inputs.set(input, undefined);
    });
  return (
    <>
      <table class="fields" {...handlers}>
        <tbody>
          {rows.map(({ name: field, content: part, isRemoved }) => {
            const own = { ...props, field, made: part };
            return (
              <tr key={field} class={isRemoved ? 'removed' : ''}>
                <th scope="row" class="mono">
                  <Name text={field} />
                </th>
                <td>
                  {'increment' in part && <Counter {...own} />}
                  {'add' in part && <Members {...own} />}
                  {'assign' in part && <Register {...own} />}
                </td>
                <td>
                  <DestructiveButton
                    class="quiet"
                    disabled={isBusy}
                    aria-label={`Remove ${field}`}
                    onClick={() => remove(field)}
                  >
                    Remove
                  </DestructiveButton>
                </td>
              </tr>
            );
          })}
        </tbody>
      </table>
      <Form class="row" onSubmit={add}>
        <Text label="New field" value={name} onInput={(next) => enter(next, text)} />
        <Lines label="Its value: text or JSON" value={text} onInput={(next) => enter(name, next)} />
        <button type="submit" disabled={name === ''}>
          Add
        </button>
        {isKeptAsText(text) && <small>{KEPT_AS_TEXT}</small>}
        {isBrokenJson(text) && <small class="trouble">{BROKEN_JSON}</small>}
      </Form>
    </>
  );
}

const KEPT_AS_TEXT = 'That is too long for a number: it is kept as text.';
const BROKEN_JSON = 'That is not valid JSON: it is kept as text.';

function Register({ field, made, operations: { isBusy, assign }, inputs }: Required<PartProps>): VNode {
  const slot = { role: 'value', field } as const;
  const keep = (typed: Typed | undefined): void => inputs.set(slot, typed);
  const current = textOfField(made.assign);
  const typed = inputs.get(slot);
  const { text = current, from = current, sent } = typed ?? {};
  const { kept, converted } = readingsOfField(text, made.assign);
  // The user's own write is no conflict, whether it is under way or its response was lost.
  const isLate = from !== current && sent !== current && !isBusy;
  const isChanged = typed !== undefined && !isLate;
  const save = (value: unknown): void => {
    const stored = textOfField(value);
    const check = (found: Operation): void => {
      const present = inputs.get(slot);
      if (!holdsOneOf(found, present === undefined ? [from, stored] : [present.from, present.sent]))
        throw new Error('Somebody else has changed this field meanwhile. Nothing was written: look at both values.');
      if (present !== undefined) keep({ ...present, from: textOfField(found.assign), sent: stored });
    };
    assign(field, value, check, () => {
      const since = inputs.get(slot);
      keep(since === undefined || since.text === text ? undefined : { text: since.text, from: stored });
    });
  };
  const type = (next: string): void => {
    const changed = withLineEnds(next, text);
    if (isLate || isBusy) keep({ ...typed, text: changed, from });
    else keep(changed === current ? undefined : { text: changed, from: current });
  };
  return (
    <Form class="row" onSubmit={() => isChanged && kept !== undefined && save(kept.value)}>
      <Lines label="Value of the field" isLabelUnseen value={text} onInput={type} />
      {isChanged && (
        <button type="submit" disabled={isBusy || kept === undefined}>
          Save
        </button>
      )}
      {isChanged && converted !== undefined && (
        <div class="row conversion">
          <small>
            The field holds {typeOfField(made.assign)}
            {kept === undefined
              ? `, and this is not ${isJson(text) ? 'of that type' : 'valid JSON'}.`
              : ', and Save keeps it so.'}
          </small>
          <DestructiveButton class="quiet" disabled={isBusy} onClick={() => save(converted.value)}>
            Save as {typeOfField(converted.value)}
          </DestructiveButton>
        </div>
      )}
      {isKeptAsText(text, made.assign) && <small>{KEPT_AS_TEXT}</small>}
      {isChanged && kept !== undefined && isBrokenJson(text) && <small class="trouble">{BROKEN_JSON}</small>}
      {isLate && (
        <div class="question" role="alert">
          <p>Somebody else has changed it to:</p>
          <pre>{current}</pre>
          <div class="row">
            <DestructiveButton onClick={() => keep(undefined)}>Take theirs</DestructiveButton>
            <button type="button" onClick={() => keep({ text, from: current })}>
              Continue with mine
            </button>
          </div>
        </div>
      )}
    </Form>
  );
}
