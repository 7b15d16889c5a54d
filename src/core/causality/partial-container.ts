/**
 * Partial containers: messages between nodes omit versions that the receiver probably has.
 *
 * A partial container has the context and all dots of the whole one, and {@link NO_VERSION} in place of each omitted
 * version.
 *
 * | message                              | omits                                  |
 * |--------------------------------------|----------------------------------------|
 * | a chunk of a full comparison         | versions that the receiver has seen    |
 * | a dots-only reply to a read          | all versions, if it may omit each      |
 * | a put or delete for another owner    | the pages of marks of earlier writes   |
 *
 * Law, with `t` a container, `p` made of it by omitting versions, and `m` the receiver's, filled with its clock:
 * `m ⊔ restoreVersions(p) = m ⊔ t`, or {@link MissingVersions} names the versions that must be sent. It holds whichever
 * versions are omitted, so a sender may go by an outdated clock of the receiver.
 *
 * The law relies on a dot naming one value, so some versions are never omitted ({@link mayOmit}). A repair of damage
 * cannot rely on dots, and must request all versions (rule compare-content).
 *
 * A CRDT operation sends a delta: a container with its new siblings and, as context, their dots and those that it has
 * replaced. That is enough for an owner that has applied all of the replaced writes ({@link checkReplaced}). Otherwise
 * it might lack the second of three increments, and keep the first, which is in the third as well.
 */

import { type Container, hasSeen, versionOf } from './container.ts';
import type { Dot } from './dot.ts';
import { type DotSet, dotSetOf, subtract } from './dot-set.ts';
import type { Sibling } from './sibling-list.ts';
import { dotsOfSiblings } from './sibling-list.ts';
import { mayBeLaterCopy } from './touch.ts';
import { isMarkPage } from './version-flags.ts';

/** Placeholder for an omitted version. No encoded version is empty. */
export const NO_VERSION = new Uint8Array(0);

/**
 * Whether the sibling's dot can stand for its version. A touch changes a version under the same dot, and so does the
 * tombstone that an expired value leaves: the receiver may have an earlier copy (rule latest-touch-wins).
 */
export const mayOmit = ({ version }: Sibling): boolean => !mayBeLaterCopy(version);

const hasVersion = ({ version }: Sibling): boolean => version.length > 0;

/** Omits the pages of marks, except one that the write with this dot has sealed. */
export function omitEarlierPages(container: Container, write: Dot): Container {
  const isEarlierPage = (one: Sibling): boolean =>
    isMarkPage(one) && (one.dot.actor !== write.actor || one.dot.counter < write.counter);
  if (!container.siblings.some(isEarlierPage)) return container;
  const siblings = container.siblings.map((one) => (isEarlierPage(one) ? { dot: one.dot, version: NO_VERSION } : one));
  return { siblings, context: container.context };
}

/** The dot of a sibling whose version was omitted; undefined if the container is whole. */
export function omittedDot({ siblings }: Container): Dot | undefined {
  return siblings.find((sibling) => !hasVersion(sibling))?.dot;
}

export function addVersions(partial: Container, source: Pick<Container, 'siblings'>): Container {
  if (partial.siblings.every(hasVersion)) return partial;
  const siblings = partial.siblings.map((sibling) =>
    hasVersion(sibling) ? sibling : { dot: sibling.dot, version: versionOf(source, sibling.dot) ?? NO_VERSION },
  );
  return { siblings, context: partial.context };
}

/** The receiver lacks these writes, whose versions were omitted. It must not merge the others alone. */
export class MissingVersions extends Error {
  override readonly name = 'MissingVersions';

  constructor(readonly dots: DotSet) {
    super('versions are missing');
  }
}

/**
 * Completes a partial container with the receiver's own versions, and drops siblings that are gone there. Errors:
 * MissingVersions. Merged without those, the container would remove what they have replaced, and fewer owners than
 * before might have an acknowledged write.
 */
export function restoreVersions(partial: Container, mine: Container, causalClock: DotSet): Container {
  if (partial.siblings.every(hasVersion)) return partial;
  const { siblings, context } = addVersions(partial, mine);
  const missing = siblings.filter((sibling) => !hasVersion(sibling) && !hasSeen(mine, causalClock, sibling.dot));
  if (missing.length > 0) throw new MissingVersions(dotSetOf(dotsOfSiblings(missing)));
  return { siblings: siblings.filter(hasVersion), context };
}

/** Checks that a CRDT operation's delta can be merged alone. `dots` are its own. Errors: MissingVersions. */
export function checkReplaced(delta: Container, dots: readonly Dot[], causalClock: DotSet): void {
  const unseen = unseenReplaced(delta, dots, causalClock);
  if (unseen.length > 0) throw new MissingVersions(unseen);
}

export const canMergeDelta = (delta: Container, dots: readonly Dot[], seen: DotSet): boolean =>
  unseenReplaced(delta, dots, seen).length === 0;

function unseenReplaced({ siblings, context }: Container, dots: readonly Dot[], seen: DotSet): DotSet {
  // It also brings receipts and removals, whose dots the client does not get.
  return subtract(subtract(context, seen), dotSetOf([...dots, ...dotsOfSiblings(siblings)]));
}
