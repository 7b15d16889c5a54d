import type { VNode } from 'preact';
import { count, moment, since } from '../format.ts';
import {
  type Draft,
  draftOf,
  type Edited,
  editedFrom,
  haveSameBytes,
  haveSameContent,
  isHeldBy,
  notesOf,
  storedFrom,
} from './draft.ts';
import { blankFor, disputedNotes, mergeOffers } from './offers.ts';
import type { Work } from './use-edit.ts';
import { ValueForm, type ValueFormProps } from './value-form.tsx';
import type { Version } from './value-text.ts';
import { ValueView } from './value-view.tsx';

export interface MergeProps extends Pick<ValueFormProps, 'write' | 'cancel'> {
  readonly name: string;
  readonly versions: readonly Version[];
  /** Undefined until the user has selected or typed something. */
  readonly work: Work | undefined;
  readonly base: Draft | undefined;
  readonly isWritable: boolean;
  readonly edit: (draft: Edited, left?: Edited) => void;
}

/** Conflicting values side by side with their differences, and an editor for their replacement. */
export function Merge({ name, versions, work, base, isWritable, edit, write, cancel }: MergeProps): VNode {
  const { draft, conflict, left } = work ?? {};
  const byAge = versions.toSorted((a, b) => Date.parse(a.lastModified) - Date.parse(b.lastModified));
  const newest = byAge.at(-1);
  const own = conflict === undefined ? [] : [conflict.mine];
  const sides = [...byAge.map(draftOf), ...own];
  const shown = [...versions.map(draftOf), ...own];
  const sent = conflict?.sent ?? [];
  // The writer of a sibling may have read the key long before the user did, or never.
  const isAncestor = versions.length <= 1;
  const offers = mergeOffers(sides, base, isAncestor, sent);
  const clashes = [...new Set(offers.flatMap((offer) => offer.clashes))];
  const blank = blankFor(sides, base, isAncestor);
  const disputed = disputedNotes(sides);
  /** An expiry that the user has typed applies to whichever value is taken. */
  const take = (next: Edited): void => {
    const offered = [...sides, ...offers.map((offer) => offer.draft), blank];
    const isWritten = draft !== undefined && !offered.some((one) => haveSameBytes(one, storedFrom(draft)));
    edit({ ...next, ttl: draft?.ttl ?? '' }, isWritten ? draft : undefined);
  };
  const heading = (version: Version | undefined, i: number): VNode =>
    version === undefined ? (
      <b>Yours</b>
    ) : (
      <>
        <b>{conflict === undefined ? `Value ${i + 1}` : 'There now'}</b>
        <small>
          {since(version.lastModified)} ago{versions.length > 1 && version === newest && ', newest'}
        </small>
      </>
    );
  return (
    <>
      <p>
        {conflict === undefined
          ? `${count(versions.length, 'client')} wrote concurrently. All values are kept until one replaces them.`
          : `Somebody else has changed this key since you read it. ${sent.length > 0 ? UNSURE : 'Nothing was written yet.'}`}
        {sides.length > 1 &&
          ` ${sides.every((side) => isHeldBy(versions, side)) ? ALIKE : 'Differences between the values are marked.'}`}
      </p>
      <div class="siblings">
        {versions.length === 0 && (
          <article>
            <header>
              <b>There now</b>
            </header>
            <p>Nothing: the key was deleted, or has expired.</p>
          </article>
        )}
        {shown.map((side, i) => {
          const others = shown.filter((other) => other !== side);
          return (
            <article key={`${versions[i]?.lastModified} ${i}`} aria-label={versions[i] && `Value ${i + 1}`}>
              <header>
                {heading(versions[i], i)}
                {isWritable && (
                  <button type="button" class="quiet" onClick={() => take(editedFrom(side))}>
                    Take this
                  </button>
                )}
              </header>
              <Properties side={side} others={others} />
              <ValueView name={name} version={side} others={others} />
            </article>
          );
        })}
      </div>
      {isWritable && (
        <>
          <h3>Replacement value</h3>
          <div class="row">
            {conflict === undefined && newest !== undefined && (
              <button type="button" onClick={() => take(editedFrom(draftOf(newest)))}>
                Newest
              </button>
            )}
            {offers.map((offer) => (
              <button key={offer.name} type="button" onClick={() => take(editedFrom(offer.draft))}>
                {offer.name}
              </button>
            ))}
            {left !== undefined && draft !== undefined && !haveSameContent(left, draft) && (
              <button type="button" onClick={() => take(left)}>
                What you had written
              </button>
            )}
          </div>
          {clashes.length > 0 && (
            <p class="trouble">
              The values contradict each other, or have a change in common that may be meant twice. Check these in the
              result:{' '}
              {clashes
                .slice(0, CLASHES_SHOWN)
                .map((path) => (path === '' ? 'the list’s items' : path))
                .join(', ')}
              {clashes.length > CLASHES_SHOWN && ', and more'}.
            </p>
          )}
          {disputed.length > 0 && <p class="trouble">These notes differ: {disputed.join(', ')}.</p>}
          {draft === undefined && <p class="soft">Nothing is chosen yet: take a value, or write one.</p>}
          {draft !== undefined && notesOf(draft).length > 0 && <p class="soft">Notes: {notesOf(draft).join(', ')}</p>}
          <ValueForm
            draft={draft ?? blank}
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

const UNSURE = 'Your unconfirmed write may have come first, so their value may already contain your change.';
const ALIKE = 'Each side has made the same change. If all should count, as increments do, write their total.';
const CLASHES_SHOWN = 20;

/** What a value has besides its bytes. */
function Properties({ side, others }: { readonly side: Draft; readonly others: readonly Draft[] }): VNode {
  const shared = others.map(propertiesOf);
  return (
    <p class="soft">
      {propertiesOf(side).map((text, i) => [
        i > 0 && ' · ',
        shared.every((texts) => texts.includes(text)) ? text : <mark key={text}>{text}</mark>,
      ])}
    </p>
  );
}

function propertiesOf(draft: Draft): readonly string[] {
  const { contentType, expires = 'never' } = draft;
  return [contentType, ...(expires === 'never' ? [] : [`expires ${moment(expires)}`]), ...notesOf(draft)];
}
