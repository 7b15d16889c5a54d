import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { DestructiveButton } from '../destructive-button.tsx';
import { Outcome, takeFocus } from '../shared.tsx';
import { useAction } from '../use-poll.ts';
import type { Seen } from './key-client.ts';

export interface DeletionProps {
  readonly seen: Seen;
  /** Returns the current state instead, if it is not the given one. */
  readonly remove: (seen: Seen) => Promise<Seen | undefined>;
}

/**
 * Deletes on confirmation, and only the state at the time of the question: the displayed value may change meanwhile.
 * The button that asks stays in its place, so that a double click confirms nothing.
 */
export function Deletion({ seen, remove }: DeletionProps): VNode {
  const [asked, setAsked] = useState<Seen | undefined>(undefined);
  return (
    <>
      <button type="button" aria-expanded={asked !== undefined} onClick={() => setAsked(seen)}>
        Delete
      </button>
      {asked !== undefined && (
        <Confirmation
          keep={() => setAsked(undefined)}
          confirm={async () => {
            const found = await remove(asked);
            setAsked(found);
            if (found !== undefined)
              throw new Error('Somebody else has changed it. Nothing was deleted: look at it again.');
          }}
        />
      )}
    </>
  );
}

function Confirmation({ confirm, keep }: { readonly confirm: () => Promise<void>; readonly keep: () => void }): VNode {
  const { isBusy, error, run } = useAction();
  return (
    <div class="question confirmation">
      <div class="row">
        <DestructiveButton class="danger" disabled={isBusy} onClick={() => run(confirm)}>
          Delete what you see
        </DestructiveButton>
        <button type="button" ref={takeFocus} disabled={isBusy} onClick={keep}>
          Keep it
        </button>
      </div>
      <Outcome error={error} />
    </div>
  );
}
