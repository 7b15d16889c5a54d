import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { CrdtType } from '../../core/versions/version.ts';
import { DestructiveButton } from '../destructive-button.tsx';
import { Name } from '../name.tsx';
import { useOneStop } from '../one-stop.ts';
import { Form, Lines, Outcome, Text } from '../shared.tsx';
import { withLineEnds } from '../text-diff.ts';
import { useUnsaved } from '../unsaved.ts';
import type { Address, Seen } from './key-client.ts';
import type { KeyWriter } from './key-writer.ts';
import { useSteadyRows } from './steady-rows.ts';
import {
  isJson,
  isKeptAsText,
  type Operation,
  readingsOfField,
  textOfField,
  typeOfField,
  valueOfField,
} from './value-text.ts';

export interface CrdtValueProps {
  readonly address: Address;
  readonly writer: KeyWriter;
  readonly type: CrdtType;
  /** The operation that would create the current value. */
  readonly made: Operation;
  readonly seen: Seen;
  readonly changed: () => Promise<void>;
}

interface PartProps extends Pick<CrdtValueProps, 'made'> {
  readonly draftId: string;
  readonly isBusy: boolean;
  /** `check` throws if the current state is not the one that the user saw. `done` is called once stored and shown. */
  readonly apply: (operation: Operation, done?: () => void, check?: (current: Operation) => void) => void;
}

/** Operations are sent one at a time and in order, so that the user can type on while they take their time. */
export function CrdtValue({ address, writer, type, made, seen, changed }: CrdtValueProps): VNode {
  const queue = useRef(Promise.resolve());
  const [waiting, setWaiting] = useState(0);
  const [error, setError] = useState<unknown>(undefined);
  const apply: PartProps['apply'] = (operation, done, check) => {
    if (waiting === 0) setError(undefined);
    setWaiting((count) => count + 1);
    queue.current = queue.current
      .then(() => writer.update(type, operation, seen, check).finally(changed))
      .then(done, setError)
      .finally(() => setWaiting((count) => count - 1));
  };
  const Part = PARTS[type];
  return (
    <>
      <Part draftId={JSON.stringify([address, type])} made={made} isBusy={waiting > 0} apply={apply} />
      <Outcome error={error} />
    </>
  );
}

interface Additions {
  /** `parts`: a member, or the name and text of a field. */
  readonly add: (parts: readonly string[]) => void;
  readonly unconfirmed: VNode | false;
}

/** Keeps what was entered until it is stored, so that its input is free for the next entry at once. */
function useAdditions(
  { draftId, isBusy }: Pick<PartProps, 'draftId' | 'isBusy'>,
  send: (parts: readonly string[], done: () => void) => void,
): Additions {
  const [entries = [], keep, latest] = useUnsaved<readonly (readonly string[])[]>(`${draftId} additions`);
  const start = (parts: readonly string[]): void =>
    send(parts, () => {
      const rest = latest()?.filter((entry) => entry !== parts);
      keep(rest?.length === 0 ? undefined : rest);
    });
  const add = (parts: readonly string[]): void => {
    keep([...(latest() ?? []), parts]);
    start(parts);
  };
  const unconfirmed = entries.length > 0 && (
    <div class="row additions" role="status">
      <span>
        {isBusy ? 'Adding' : 'Not confirmed'}:{' '}
        <span class="mono">{entries.map((parts) => parts.join(' = ')).join(', ')}</span>
      </span>
      {!isBusy && (
        <>
          <button type="button" onClick={() => entries.forEach(start)}>
            Try again
          </button>
          <DestructiveButton onClick={() => keep(undefined)}>Discard</DestructiveButton>
        </>
      )}
    </div>
  );
  return { add, unconfirmed };
}

const PARTS: Readonly<Record<CrdtType, (props: PartProps) => VNode>> = { counter: Counter, set: Members, map: Fields };

export const DATA_TYPES = Object.keys(PARTS);

export const isDataType = (name: string): name is CrdtType => Object.hasOwn(PARTS, name);

function Counter({ made, isBusy, apply }: PartProps): VNode {
  const [step, setStep] = useState('1');
  const amount = Number(step);
  const isInteger = step !== '' && Number.isSafeInteger(amount);
  return (
    <div class="row counter">
      <output>{Number(made.increment ?? 0).toLocaleString('en')}</output>
      <label>
        Step
        <input inputMode="numeric" size={5} value={step} onInput={(event) => setStep(event.currentTarget.value)} />
      </label>
      <button type="button" disabled={isBusy || !isInteger} onClick={() => apply({ increment: -amount })}>
        Subtract
      </button>
      <button type="button" disabled={isBusy || !isInteger} onClick={() => apply({ increment: amount })}>
        Add
      </button>
    </div>
  );
}

/** Larger sets are better searched by a program. */
const MEMBERS_SHOWN = 500;

function Members({ draftId, made, isBusy, apply }: PartProps): VNode {
  const [text = '', keep, latest] = useUnsaved<string>(`${draftId} member`);
  const stops = useOneStop<HTMLUListElement>();
  const members = (made.add ?? []) as readonly string[];
  const { rows, handlers } = useSteadyRows(members.slice(0, MEMBERS_SHOWN).map((member) => [member, undefined]));
  const { add, unconfirmed } = useAdditions({ draftId, isBusy }, (added, done) => apply({ add: added }, done));
  const submit = (): void => {
    const member = latest();
    if (member !== undefined) add([member]);
    keep(undefined);
  };
  return (
    <Form onSubmit={submit}>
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
              onClick={() => apply({ remove: [member] })}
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
        <Text label="New member" value={text} onInput={(next) => keep(next === '' ? undefined : next)} />
        <button type="submit" disabled={text === ''}>
          Add
        </button>
      </div>
      {unconfirmed}
    </Form>
  );
}

const NO_FIELD = { name: '', text: '' };

function fieldsIn(made: Operation): Readonly<Record<string, Operation>> {
  return (made.update ?? {}) as Readonly<Record<string, Operation>>;
}

const holds = (field: Operation, text: string): boolean => 'assign' in field && textOfField(field.assign) === text;

function Fields({ draftId, made, isBusy, apply }: PartProps): VNode {
  const [field = NO_FIELD, keep] = useUnsaved<typeof NO_FIELD>(`${draftId} field`);
  const { name, text } = field;
  const { rows, handlers } = useSteadyRows(Object.entries(fieldsIn(made)));
  const { add, unconfirmed } = useAdditions({ draftId, isBusy }, ([name = '', text = ''], done) => {
    const assign = valueOfField(text);
    apply({ update: { [name]: { assign } } }, done, (current) => {
      const found = Object.hasOwn(fieldsIn(current), name) ? fieldsIn(current)[name] : undefined;
      if (found !== undefined && !holds(found, textOfField(assign)))
        throw new Error(`The field ${name} is there already: change it in the list above.`);
    });
  });
  const enter = (name: string, text: string): void => keep(name === '' && text === '' ? undefined : { name, text });
  const submit = (): void => {
    if (name === '') return;
    add([name, text]);
    keep(undefined);
  };
  return (
    <>
      <table class="fields" {...handlers}>
        <tbody>
          {rows.map(({ name: field, content: part, isRemoved }) => {
            const own: PartProps = {
              draftId: JSON.stringify([draftId, field]),
              made: part,
              isBusy,
              apply: (operation, done, check) =>
                apply({ update: { [field]: operation } }, done, (current) => check?.(fieldsIn(current)[field] ?? {})),
            };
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
                    onClick={() => apply({ remove: [field] })}
                  >
                    Remove
                  </DestructiveButton>
                </td>
              </tr>
            );
          })}
        </tbody>
      </table>
      <Form class="row" onSubmit={submit}>
        <Text label="New field" value={name} onInput={(next) => enter(next, text)} />
        <Lines label="Its value: text or JSON" value={text} onInput={(next) => enter(name, next)} />
        <button type="submit" disabled={name === ''}>
          Add
        </button>
        {isKeptAsText(text) && <small>{KEPT_AS_TEXT}</small>}
      </Form>
      {unconfirmed}
    </>
  );
}

const KEPT_AS_TEXT = 'That is too long for a number: it is kept as text.';

interface Typed {
  readonly text: string;
  /** The text that it replaces. */
  readonly from: string;
}

function Register({ draftId, made, isBusy, apply }: PartProps): VNode {
  const current = textOfField(made.assign);
  const [typed, keep, latest] = useUnsaved<Typed>(draftId);
  const { text, from } = typed ?? { text: current, from: current };
  const { kept, converted } = readingsOfField(text, made.assign);
  // The user's own write is no conflict, whether it is under way or its response was lost.
  const isLate = from !== current && !isBusy && !(kept !== undefined && holds(made, textOfField(kept.value)));
  const isChanged = typed !== undefined && !isLate;
  const save = (assign: unknown): void => {
    const stored = textOfField(assign);
    const done = (): void => {
      const since = latest();
      keep(since === undefined || since.text === text ? undefined : { text: since.text, from: stored });
    };
    apply({ assign }, done, (found) => {
      if (!holds(found, latest()?.from ?? from) && !holds(found, stored))
        throw new Error('Somebody else has changed this field meanwhile. Nothing was written: look at both values.');
    });
  };
  const type = (next: string): void => {
    const changed = withLineEnds(next, text);
    if (isLate || isBusy) keep({ text: changed, from });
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
