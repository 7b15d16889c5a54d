import type { Container } from '../causality/container.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { isTombstone } from './encoded-version.ts';
import { rankedValuesIn, reduce } from './reduction.ts';

/** The container itself if no sibling loses. */
export function reducedUntil(container: Container, lwwUntil: Timestamp): Container {
  const siblings = reduce(container.siblings, lwwUntil);
  return siblings === container.siblings ? container : { ...container, siblings };
}

/** Whether a reduction has dropped a plain value, and not only tombstones or linearizable versions. */
export const lacksValueOf = (before: Container, after: Container): boolean =>
  rankedValuesIn(before.siblings).some((one) => !isTombstone(one.version) && !after.siblings.includes(one));
