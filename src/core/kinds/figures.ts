import { versionBytes } from '../causality/container.ts';
import { LONG, type Sibling, type Siblings, spliced, whenReplaced } from '../causality/sibling-list.ts';
import { hasCrdtEntries, isCrdtEntry, isReceiptPage, isRemoval, mayEnd } from './encoded-version.ts';
import { contentBytesOf } from './version.ts';

export interface Figures {
  /** The number of siblings that are values of their own, not parts of a data type. */
  readonly values: number;
  /** Those that may end without a write that covers them. */
  readonly ending: Siblings;
  /** Removals and pages of receipts, which stay when a counter, set or map is deleted. All of them are among `ending`. */
  readonly outliving: Siblings;
  /** The total size of the versions. */
  readonly bytes: number;
}

const known = new WeakMap<Siblings, Figures>();

/** Statistics of the siblings. Those of a long list are cached and updated with each change, since a set may have tens of thousands of members. */
export function figuresOf(siblings: Siblings): Figures {
  if (siblings.length < LONG) return counted(siblings);
  let figures = known.get(siblings);
  if (figures === undefined) {
    figures = counted(siblings);
    known.set(siblings, figures);
  }
  return figures;
}

whenReplaced((before, after, gone, added) => {
  const figures = known.get(before);
  if (figures === undefined) return;
  const [less, more] = [counted(gone), counted(added)];
  known.set(after, {
    values: figures.values - less.values + more.values,
    ending: spliced(figures.ending, less.ending, more.ending),
    outliving: spliced(figures.outliving, less.outliving, more.outliving),
    bytes: figures.bytes - less.bytes + more.bytes,
  });
});

/** The siblings that are values of their own: all, if no counter, set or map is among them. Hot path of every request. */
export function valuesIn(siblings: Siblings): Siblings {
  if (!hasCrdtEntries(siblings)) return siblings;
  return figuresOf(siblings).values === 0 ? NO_SIBLINGS : siblings.filter(({ version }) => !isCrdtEntry(version));
}

/** The parts of counters, sets and maps. */
export const crdtEntriesIn = (siblings: Siblings): Siblings => siblings.filter(({ version }) => isCrdtEntry(version));

/** The size of the parts of a counter, set or map, without those that outlive it. */
export function crdtBytes(siblings: Siblings): number {
  const { bytes, outliving } = figuresOf(siblings);
  return bytes - versionBytes(outliving) - versionBytes(valuesIn(siblings));
}

/**
 * The size of the data that clients have stored in the siblings, without bookkeeping such as stamps, receipts and
 * remembered deletes. It is 0 only if there is no value, not even an empty one.
 */
export function contentBytes(siblings: Siblings): number {
  let bytes = hasCrdtEntries(siblings) ? crdtBytes(siblings) : 0;
  for (const { version } of valuesIn(siblings)) bytes += contentBytesOf(version);
  return bytes;
}

function counted(siblings: Siblings): Figures {
  let values = 0;
  let bytes = 0;
  let ending: Sibling[] | undefined;
  let outliving: Sibling[] | undefined;
  for (const sibling of siblings) {
    const { version } = sibling;
    if (!isCrdtEntry(version)) values++;
    if (mayEnd(version)) {
      ending ??= [];
      ending.push(sibling);
      if (isRemoval(version) || isReceiptPage(version)) {
        outliving ??= [];
        outliving.push(sibling);
      }
    }
    bytes += version.length;
  }
  return { values, ending: ending ?? NO_SIBLINGS, outliving: outliving ?? NO_SIBLINGS, bytes };
}

const NO_SIBLINGS: Siblings = [];
