/** The edit of a plain value, from its beginning through conflicts and lost responses until it is stored. */

import { useState } from 'preact/hooks';
import { useUnsaved } from '../unsaved.ts';
import { type Attempt, type AttemptRecord, Forgotten } from './attempts.ts';
import {
  type Draft,
  draftOf,
  type Edited,
  EMPTY,
  editedFrom,
  haveSameContent,
  isHeldBy,
  storedFrom,
  withPresentExpiry,
} from './draft.ts';
import { type Address, isSameValue, type Seen } from './key-client.ts';
import { replaceValue } from './key-writer.ts';
import { mergedMeta } from './offers.ts';

export interface Work {
  /** The state that the draft replaces. Nothing newer is replaced. */
  readonly seen: Seen;
  readonly draft: Edited;
  readonly conflict?: Conflict | undefined;
  /** What the user had written before taking one of several values. */
  readonly left?: Edited | undefined;
  readonly unconfirmed?: { readonly draft: Draft; readonly attempt: Attempt } | undefined;
  /** Further drafts that may have been stored, but whose writes are no longer repeated. */
  readonly earlier?: readonly Draft[] | undefined;
}

/** The user's change of a value. */
interface Change {
  /** The value that it began with, unless it is known to be no ancestor of the other values. */
  readonly base: Draft | undefined;
  readonly mine: Draft;
}

/** A change that was not written, because others had changed the key first. */
export interface Conflict extends Change {
  /** The drafts of unconfirmed writes, the oldest first. Theirs may descend from one of these, and not from the base. */
  readonly sent?: readonly Draft[];
}

export interface Edit {
  readonly work: Work | undefined;
  /** The value that the user's change began with. Siblings need not descend from it. */
  readonly base: Draft | undefined;
  readonly keep: (work: Work | undefined) => void;
  /** Returns whether the draft was stored. If not, the work has a conflict. */
  readonly save: (work: Work, draft: Draft) => Promise<boolean>;
}

export function useEdit(address: Address, latest: Seen | undefined): Edit {
  const unsaved = useUnsaved<Work>(address, 'value', (work) => isUntouched(work) || isStored(work, latest));
  // A write of another client at the same moment becomes a sibling of this change.
  const [saved, setSaved] = useState<Change | undefined>(undefined);
  const save = async (work: Work, draft: Draft): Promise<boolean> => {
    const { seen, unconfirmed, earlier = [] } = work;
    const isRepeated = unconfirmed && haveSameContent(unconfirmed.draft, draft) && unconfirmed.draft.ttl === draft.ttl;
    const record: AttemptRecord = {
      get: () => (isRepeated ? unconfirmed.attempt : undefined),
      set: (attempt) => {
        const present = unsaved.get();
        const other = isRepeated ? undefined : unconfirmed;
        if (present === undefined) return;
        if (attempt === undefined) unsaved.set({ ...present, unconfirmed: other, earlier });
        else unsaved.set({ ...present, unconfirmed: { draft, attempt }, earlier: earlier.concat(other?.draft ?? []) });
      },
    };
    unsaved.set(work);
    const found = await replaceValue(address, { seen, draft, sent: unconfirmed?.draft }, record).catch((error) => {
      const present = unsaved.get();
      if (error instanceof Forgotten && present !== undefined)
        unsaved.set({ ...present, earlier: [...earlier, draft] });
      throw error;
    });
    const base = baseOf(seen, found);
    // The user may have left the key and come back, and have cancelled the edit or typed on.
    const present = unsaved.get();
    if (found === undefined) {
      if (present?.draft === work.draft) unsaved.set(undefined);
      setSaved({ base, mine: draft });
      return true;
    }
    if (found.tooLarge !== undefined)
      throw new Error('Somebody else has changed it, and it is too large to show now. Nothing was written.');
    if (present?.draft !== work.draft) return false;
    const mine = withPresentExpiry(draft, seen.versions, found.versions);
    const meta = mergedMeta([...found.versions, mine], base, found.versions.length <= 1);
    const conflict = { base, mine, sent: (present.earlier ?? []).concat(present.unconfirmed?.draft ?? []) };
    unsaved.set({ seen: found, draft: editedFrom({ ...mine, meta }), conflict });
    return false;
  };
  const kept = unsaved.get();
  const work = kept && updated(kept, latest);
  const isSibling = saved && (work?.seen ?? latest)?.versions.some((version) => haveSameContent(version, saved.mine));
  const change = work?.conflict ?? (isSibling ? saved : undefined);
  return { work, base: change?.base, keep: unsaved.set, save };
}

/** A value that is still there has not been replaced by its siblings, so what they lack of it was not removed. */
function baseOf({ versions: [only, ...more] }: Seen, found: Seen | undefined): Draft | undefined {
  if (only === undefined || more.length > 0) return undefined;
  const isThere = found?.versions.some((version) => isSameValue({ versions: [version] }, { versions: [only] }));
  return isThere ? undefined : draftOf(only);
}

function isUntouched({ seen: { versions }, draft, conflict, unconfirmed }: Work): boolean {
  const [only] = versions;
  if (conflict !== undefined || unconfirmed !== undefined || versions.length > 1) return false;
  return JSON.stringify(draft) === JSON.stringify(only === undefined ? EMPTY : editedFrom(draftOf(only)));
}

/** Whether the key holds the draft after a write of it. Before that, it would be another client's equal change. */
export function isStored({ seen, draft, unconfirmed }: Work, latest: Seen | undefined): boolean {
  if (latest === undefined || isSameValue(seen, latest) || draft.ttl !== unconfirmed?.draft.ttl) return false;
  return [storedFrom(draft), unconfirmed.draft].every((own) => isHeldBy(latest.versions, own));
}

/** The work, with the expiry that others have given to the value since the edit began. */
function updated(work: Work, latest: Seen | undefined): Work {
  if (latest === undefined || !isSameValue(work.seen, latest)) return work;
  const present = <D extends Draft>(draft: D): D => withPresentExpiry(draft, work.seen.versions, latest.versions);
  const { draft, conflict, left } = work;
  return {
    ...work,
    seen: latest,
    draft: present(draft),
    conflict: conflict && { ...conflict, mine: present(conflict.mine) },
    left: left && present(left),
  };
}
