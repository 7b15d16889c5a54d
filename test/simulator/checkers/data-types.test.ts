import { expect, it } from 'vitest';
import { dotOf } from '../../../src/core/causality/dot.ts';
import { timestampAt } from '../../../src/core/causality/timestamp.ts';
import { type DecodedEntry, decodeEntries, encodeEntry } from '../../../src/core/crdt/entries.ts';
import { objectKey, partition } from '../../../src/core/ids.ts';
import type { TypedEvent } from '../workloads/data-types.ts';
import type { TypedOperation } from '../workloads/typed-operations.ts';
import { Expected } from './data-types.ts';

const key = objectKey('b', 'set');
const LOST = ' [] instead of ["tea"]';

/** The writes to a set that has at most the member `tea`. */
class Writes {
  private readonly events: TypedEvent[] = [];
  private readonly operations: TypedOperation[] = [];

  /** One attempt of the request, at an owner that holds the entries `before`. Returns the entries that it adds. */
  attempt(request: number, kind: 'add' | 'remove' | 'delete', before: readonly DecodedEntry[] = []) {
    const atMs = this.events.length + 1;
    const dot = dotOf(1, 1, atMs);
    const tea = { field: '', member: 'tea' };
    const version = encodeEntry('set', { kind: 'member', ...tea }, { timestamp: timestampAt(atMs) });
    const added = kind === 'add' ? decodeEntries([{ dot, version }]).entries : [];
    const steps = kind === 'delete' ? [] : [{ kind, ...tea }];
    this.operations.push({ id: request, atMs, node: 0, type: 'set', key: 0, kind: 'change', steps });
    this.events.push({
      ...{ key, partition: partition(0), dot, dots: [dot], atMs, name: '', asFallback: false },
      ...{ request, operation: undefined, write: undefined, version: undefined, isDelete: kind === 'delete' },
      ...{ before, added, replaced: before.map(({ sibling }) => sibling.dot) },
      ...{ shown: new Map(), left: new Map(), counted: [] },
    });
    return added;
  }

  differenceToEmptySet(): string | undefined {
    const { operations, events } = this;
    const requests = { operations, sent: new Map(), known: new Set<number>() };
    const dataTypes = { ...requests, requestOf: () => undefined, precedes: () => false };
    return new Expected(dataTypes, key, events, []).differenceTo(new Map());
  }
}

/** Two requests add `tea` at one owner, and at another in the other order. Returns what each owner then holds. */
function addCrosswise(writes: Writes) {
  return [writes.attempt(2, 'add', writes.attempt(1, 'add')), writes.attempt(1, 'add', writes.attempt(2, 'add'))];
}

it.each(['remove', 'delete'] as const)('lets a %s that has seen one attempt hide the other', (kind) => {
  const writes = new Writes();
  writes.attempt(1, 'add');
  writes.attempt(2, kind, writes.attempt(1, 'add'));
  expect(writes.differenceToEmptySet()).toBeUndefined();
});

it.each(['remove', 'delete'] as const)('lets a %s hide the twins of what its member had replaced', (kind) => {
  const writes = new Writes();
  writes.attempt(3, kind, addCrosswise(writes)[0]);
  expect(writes.differenceToEmptySet()).toBeUndefined();
});

it.each(['remove', 'delete'] as const)('lets no earlier %s hide a member', (kind) => {
  const writes = new Writes();
  writes.attempt(4, kind, writes.attempt(3, 'add'));
  addCrosswise(writes);
  expect(writes.differenceToEmptySet()).toBe(LOST);
});

it.each(['remove', 'delete'] as const)('lets no %s hide a member of which it has seen nothing', (kind) => {
  const writes = new Writes();
  addCrosswise(writes);
  writes.attempt(3, kind);
  expect(writes.differenceToEmptySet()).toBe(LOST);
});
