import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { count, since } from '../format.ts';
import { blankFor, type Draft, draftOf, type Edited, editedFrom, offersFor } from './draft.ts';
import { ValueForm, type ValueFormProps } from './value-form.tsx';
import type { Version } from './value-text.ts';
import { ValueView } from './value-view.tsx';

export interface MergeProps extends Pick<ValueFormProps, 'edit' | 'write' | 'cancel'> {
  readonly name: string;
  readonly versions: readonly Version[];
  /** The replacement, once the user has selected or typed something. */
  readonly draft: Edited | undefined;
  readonly isWritable: boolean;
  /** The user's draft, if others have changed the key first. */
  readonly mine?: Draft | undefined;
}

/** Conflicting values side by side with their differences, and an editor for their replacement. */
export function Merge({ name, versions, draft, isWritable, mine, edit, write, cancel }: MergeProps): VNode {
  const own = mine && { ...plain(mine), lastModified: new Date().toISOString() };
  const all = own === undefined ? versions : [...versions, own];
  const newest = versions.toSorted((a, b) => Date.parse(b.lastModified) - Date.parse(a.lastModified))[0];
  const offers = all.length > 1 ? offersFor(all).slice(own === undefined ? 0 : 1) : [];
  // The user's own text, after another value was selected.
  const [left, setLeft] = useState<Edited | undefined>(undefined);
  const take = (next: Draft): void => {
    const offered = [...all.map(draftOf), ...offers.map((offer) => offer.draft)].map((one) => editedFrom(one).value);
    if (draft !== undefined && !offered.includes(draft.value)) setLeft(draft);
    edit(editedFrom(next));
  };
  return (
    <>
      <p>
        {mine === undefined
          ? `${count(versions.length, 'client')} wrote concurrently. All values are kept until one replaces them.`
          : 'Somebody else has changed this key since you read it. Nothing was written yet.'}
        {all.length > 1 && ' Differences between the values are marked.'}
      </p>
      <div class="siblings">
        {versions.map((version, i) => (
          <article key={`${version.lastModified} ${i}`} aria-label={`Value ${i + 1}`}>
            <header>
              <b>{mine === undefined ? `Value ${i + 1}` : 'There now'}</b>
              <small>
                {since(version.lastModified)} ago{versions.length > 1 && version === newest && ', newest'}
              </small>
              {isWritable && (
                <button type="button" class="quiet" onClick={() => take(draftOf(version))}>
                  Take this
                </button>
              )}
            </header>
            <ValueView name={name} version={version} others={all.filter((one) => one !== version)} />
          </article>
        ))}
        {versions.length === 0 && (
          <article>
            <header>
              <b>There now</b>
            </header>
            <p>Nothing: the key was deleted, or has expired.</p>
          </article>
        )}
        {mine !== undefined && own !== undefined && (
          <article>
            <header>
              <b>Yours</b>
              <button type="button" class="quiet" onClick={() => take(mine)}>
                Take this
              </button>
            </header>
            <ValueView name={name} version={own} others={versions} />
          </article>
        )}
      </div>
      {isWritable && (
        <>
          <h3>Replacement value</h3>
          {(offers.length > 0 || left !== undefined) && (
            <div class="row">
              {offers.map((offer) => (
                <button key={offer.name} type="button" onClick={() => take(offer.draft)}>
                  {offer.name}
                </button>
              ))}
              {left !== undefined && left.value !== draft?.value && (
                <button type="button" onClick={() => edit(left)}>
                  What you had written
                </button>
              )}
            </div>
          )}
          {draft === undefined && <p class="soft">Nothing is chosen yet: take a value, or write one.</p>}
          <ValueForm
            draft={draft ?? blankFor(all)}
            edit={edit}
            verb="Replace them"
            isReady={draft !== undefined}
            isGuarded
            write={write}
            cancel={cancel}
          />
        </>
      )}
    </>
  );
}

function plain({ value, valueBase64, contentType, meta, expires }: Draft): Omit<Version, 'lastModified'> {
  const end = expires === undefined || expires === 'never' ? {} : { expires };
  return { contentType, meta, ...end, ...(value === undefined ? { valueBase64: valueBase64 ?? '' } : { value }) };
}
