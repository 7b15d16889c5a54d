import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { DestructiveButton } from '../destructive-button.tsx';
import { Outcome, takeFocus } from '../shared.tsx';
import { useAction } from '../use-poll.ts';
import type { Attempt, AttemptRecord } from './attempts.ts';
import type { Seen } from './key-client.ts';

export interface DeletionProps {
  readonly seen: Seen;
  /** Without a state, deletes any. Returns the current state instead, if it is not the given one. */
  readonly remove: (seen: Seen | undefined, record: AttemptRecord) => Promise<Seen | undefined>;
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
      {asked !== undefined && <Confirmation seen={asked} remove={remove} ask={setAsked} />}
    </>
  );
}

interface ConfirmationProps extends DeletionProps {
  /** Asks about another state, or ends the question. */
  readonly ask: (seen: Seen | undefined) => void;
}

function Confirmation({ seen, remove, ask }: ConfirmationProps): VNode {
  const { isBusy, error, run } = useAction();
  // A key that keeps changing is never as the user saw it.
  const [hasChanged, setChanged] = useState(false);
  const attempt = useRef<Attempt | undefined>(undefined);
  const record: AttemptRecord = {
    get: () => attempt.current,
    set: (next) => {
      attempt.current = next;
    },
  };
  const confirm = (state: Seen | undefined): void =>
    run(async () => {
      const found = await remove(state, record);
      ask(found);
      if (found === undefined) return;
      const outcome =
        record.get() === undefined ? 'Nothing was deleted' : 'Your first attempt may have come before that';
      record.set(undefined);
      setChanged(true);
      throw new Error(`Somebody else has changed it. ${outcome}: look at it again.`);
    });
  return (
    <div class="question confirmation">
      <div class="row">
        <DestructiveButton class="danger" disabled={isBusy} onClick={() => confirm(seen)}>
          Delete what you see
        </DestructiveButton>
        <button type="button" ref={takeFocus} disabled={isBusy} onClick={() => ask(undefined)}>
          Keep it
        </button>
        {hasChanged && (
          <DestructiveButton class="danger" disabled={isBusy} onClick={() => confirm(undefined)}>
            Delete it even if it changes
          </DestructiveButton>
        )}
      </div>
      <Outcome error={error} />
    </div>
  );
}
