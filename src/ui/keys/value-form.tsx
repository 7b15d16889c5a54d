import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { readableSize } from '../../core/text/readable-size.ts';
import { DestructiveButton } from '../destructive-button.tsx';
import { moment } from '../format.ts';
import { Form, Outcome, Text, takeFocus } from '../shared.tsx';
import { withLineEnds, withPlainEnds } from '../text-diff.ts';
import { useAction } from '../use-poll.ts';
import { type Draft, type Edited, storedFrom } from './draft.ts';
import { expiredFieldsOf } from './hash-expiry.ts';
import { collectionProblem, isCollection } from './redis-collection.ts';
import { isBrokenJson, isJson, requiresJson, toBase64 } from './value-text.ts';

export interface ValueFormProps {
  readonly draft: Edited;
  readonly edit: (draft: Edited) => void;
  readonly verb: string;
  /** Whether there is anything to write yet. */
  readonly isReady?: boolean;
  /** Whether the form may have taken the place of another, which the user has just submitted. */
  readonly isGuarded?: boolean;
  readonly write: (draft: Draft) => Promise<void>;
  readonly cancel?: (() => void) | undefined;
}

export function ValueForm({
  draft,
  edit,
  verb,
  isReady = true,
  isGuarded = false,
  write,
  cancel,
}: ValueFormProps): VNode {
  const { isBusy, error, run } = useAction();
  const [isAsked, setAsked] = useState(false);
  const { value, valueBase64 = '', contentType, ttl, expires } = draft;
  const refusal = isReady ? collectionProblem(contentType, value) : undefined;
  const isWrong =
    isReady && refusal === undefined && value !== undefined && requiresJson(contentType) && !isJson(value);
  const isDoubtful = refusal === undefined && value !== undefined && isBrokenJson(value);
  const expired = expiredFieldsOf(draft);
  const change = (changes: Partial<Edited>): void => {
    setAsked(false);
    edit({ ...draft, ...changes });
  };
  const save = (asked: Edited): void => run(() => write(storedFrom(asked)));
  const Submit = isGuarded ? DestructiveButton : 'button';
  return (
    <Form
      class="editor"
      onSubmit={() => {
        if (isWrong) setAsked(true);
        else save(draft);
      }}
    >
      {/* What is typed during the write would be lost with the form. */}
      <fieldset disabled={isBusy}>
        {value === undefined ? (
          <p>{readableSize(Math.floor((valueBase64.length * 3) / 4))} of binary data. Choose a file to replace it.</p>
        ) : (
          <textarea
            class="mono"
            aria-label="Value"
            ref={isReady ? takeFocus : null}
            spellcheck={false}
            rows={Math.min(24, Math.max(5, value.split('\n').length + 1))}
            value={withPlainEnds(value)}
            onInput={(event) => change({ value: withLineEnds(event.currentTarget.value, value) })}
          />
        )}
        {refusal !== undefined && <p class="trouble">{refusal}</p>}
        {(isWrong || isDoubtful) && !isAsked && (
          <p class="trouble">This is not valid JSON{!isWrong && ': it is kept as text'}.</p>
        )}
        {expired.length > 0 && (
          <p class="trouble">
            Redis clients do not see these fields, which have expired: {expired.join(', ')}. To keep one, remove its
            time.
          </p>
        )}
        <div class="row">
          <Text label="Content type" value={contentType} onInput={(next) => change({ contentType: next })} />
          <Text
            label="Expires after"
            placeholder={
              expires === undefined ? 'the bucket’s default' : expires === 'never' ? 'never' : moment(expires)
            }
            value={ttl}
            onInput={(next) => change({ ttl: next })}
          />
          <label>
            From a file
            <input
              type="file"
              onChange={async ({ currentTarget: { files } }) => {
                const file = files?.[0];
                if (file === undefined) return;
                change({
                  ...(await contentOf(file)),
                  ...(isCollection(contentType) && { contentType }),
                  line: undefined,
                });
              }}
            />
          </label>
        </div>
      </fieldset>
      {isAsked ? (
        <div class="question" role="alert">
          <p>This is not valid JSON, but its content type says so. Programs that read it may fail.</p>
          <div class="row">
            <button type="button" ref={takeFocus} onClick={() => setAsked(false)}>
              Continue editing
            </button>
            <DestructiveButton disabled={isBusy} onClick={() => save({ ...draft, contentType: 'text/plain' })}>
              Store it as text/plain
            </DestructiveButton>
            <DestructiveButton class="danger" disabled={isBusy} onClick={() => save(draft)}>
              Store it as it is
            </DestructiveButton>
          </div>
        </div>
      ) : (
        <div class="row">
          <Submit type="submit" class="main" disabled={isBusy || !isReady || refusal !== undefined}>
            {verb}
          </Submit>
          {cancel !== undefined && (
            <button type="button" onClick={cancel}>
              Cancel
            </button>
          )}
        </div>
      )}
      <Outcome error={error} />
    </Form>
  );
}

/** Text remains text, so that it can be edited. */
async function contentOf(file: File): Promise<Pick<Draft, 'contentType' | 'value' | 'valueBase64'>> {
  const bytes = new Uint8Array(await file.arrayBuffer());
  const contentType = file.type === '' ? 'application/octet-stream' : file.type;
  try {
    const value = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
    return { contentType, value, valueBase64: undefined };
  } catch {
    return { contentType, value: undefined, valueBase64: toBase64(bytes) };
  }
}
