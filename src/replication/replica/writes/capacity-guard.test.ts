import { describe, expect, it } from 'vitest';
import { type Container, EMPTY_CONTAINER } from '../../../core/causality/container.ts';
import type { Actor } from '../../../core/causality/dot.ts';
import { NO_TIMESTAMP } from '../../../core/causality/timestamp.ts';
import { objectKey } from '../../../core/ids.ts';
import { encodeVersion, NO_CONTENT } from '../../../core/versions/version.ts';
import { CapacityGuard } from './capacity-guard.ts';

const HEAD = { timestamp: NO_TIMESTAMP, expiresMs: undefined, isTombstone: false, receipts: [] };

function withValues(sizes: readonly number[]): Container {
  const siblings = sizes.map((size, index) => ({
    dot: { actor: 1 as Actor, counter: index + 1 },
    version: encodeVersion({ ...HEAD, ...NO_CONTENT, value: new Uint8Array(size) }),
  }));
  return { ...EMPTY_CONTAINER, siblings };
}

describe('a key with limits of 2 siblings and 1,000 bytes', () => {
  const limits = { siblings: 2, objectBytes: 1000, valueBytes: 1000 };
  const room = new CapacityGuard(
    { hasSpaceFor: () => true },
    limits,
    () => undefined,
    () => 0,
  );
  const change = (before: readonly number[], after: readonly number[]) => () =>
    room.checkWrite(objectKey('b', 'k'), withValues(before), withValues(after));

  it.each([
    { before: [1, 1, 1, 1], after: [1, 1, 5] },
    { before: [1, 1, 1], after: [1, 1, 5] },
    { before: [900, 900], after: [900, 800] },
    { before: [900, 900, 900], after: [900, 1000] },
  ])('goes from values of $before bytes to $after', ({ before, after }) => {
    expect(change(before, after)).not.toThrow();
  });

  it.each([
    { before: [1, 1], after: [1, 1, 1] },
    { before: [1, 1, 1], after: [1, 1, 1, 1] },
    { before: [900], after: [900, 200] },
    { before: [900, 800], after: [900, 801] },
  ])('does not go from values of $before bytes to $after', ({ before, after }) => {
    expect(change(before, after)).toThrow(expect.objectContaining({ code: 'sibling-limit' }));
  });
});
