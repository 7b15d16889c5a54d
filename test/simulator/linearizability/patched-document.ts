import type { Model } from './model.ts';

/** A document of a player. It has these fields in this order, so equal ones have equal text. */
interface Player {
  readonly gold: number;
  readonly state: string;
  readonly items: readonly number[];
}

export type DocumentChange =
  | { readonly kind: 'put'; readonly gold: number }
  | { readonly kind: 'delete' }
  /** A JSON Patch: only an active player with enough gold gets the item. */
  | { readonly kind: 'buy'; readonly price: number; readonly item: number }
  /** A merge patch, which often changes nothing. */
  | { readonly kind: 'merge'; readonly state: string };

/** `refusal`: an attempt that has changed nothing, while another one may still apply the change. */
export type DocumentInput =
  | DocumentChange
  | { readonly kind: 'read' }
  | { readonly kind: 'refusal'; readonly of: DocumentChange };

export type DocumentOutput =
  /** What a read has found. */
  | { readonly kind: 'value'; readonly text: string | null }
  /** With the new text, if the response has it. */
  | { readonly kind: 'written'; readonly text?: string | undefined }
  /** The index of the operation that has failed, or `missing`. */
  | { readonly kind: 'refused'; readonly at: number | 'missing' };

export const newDocument = (gold: number): string => JSON.stringify({ gold, state: 'active', items: [] });

/** A JSON value of a linearizable bucket, as its clients see it. Null stands for a missing key. */
export const patchedDocument: Model<string | null, DocumentInput, DocumentOutput> = {
  initial: null,
  step(text, input, output) {
    if (input.kind === 'read') return output?.kind === 'value' && output.text === text ? text : undefined;
    const result = changed(text, input.kind === 'refusal' ? input.of : input);
    if ('refusedAt' in result)
      return output === undefined || (output.kind === 'refused' && output.at === result.refusedAt) ? text : undefined;
    const isAllowed =
      output === undefined || (output.kind === 'written' && (output.text ?? result.text) === result.text);
    return isAllowed ? result.text : undefined;
  },
  onlyReads: ({ returned }) => returned !== undefined && returned.output.kind !== 'written',
  describe: (input, output) => `${JSON.stringify(input)} -> ${JSON.stringify(output ?? 'unknown')}`,
};

function changed(
  text: string | null,
  change: DocumentChange,
): { readonly text: string | null } | { readonly refusedAt: number | 'missing' } {
  if (change.kind === 'put') return { text: newDocument(change.gold) };
  if (change.kind === 'delete') return { text: null };
  if (text === null) return { refusedAt: 'missing' };
  const { gold, state, items }: Player = JSON.parse(text);
  if (change.kind === 'merge') return { text: JSON.stringify({ gold, state: change.state, items }) };
  if (state !== 'active') return { refusedAt: 0 };
  if (gold < change.price) return { refusedAt: 1 };
  return { text: JSON.stringify({ gold: gold - change.price, state, items: [...items, change.item] }) };
}
