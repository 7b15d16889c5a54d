import { beforeEach, describe, expect, it } from 'vitest';
import { dot, dots } from '../../../test/support/causality.ts';
import { createCommand, History, incarnationCommand, n2 } from '../../../test/support/cluster-states.ts';
import { openTestStore, type TestStore } from '../../../test/support/storage.ts';
import { actorOf } from '../../core/causality/dot.ts';
import { hintedWrites } from '../../core/causality/hinted-writes.ts';
import { epoch, logIndex, memberNumber, type ObjectKey, objectKey, partition } from '../../core/ids.ts';
import { MembershipView } from '../membership/membership-view.ts';
import { ServingState } from '../membership/serving-state.ts';
import { HintStore } from '../replica/hints/hint-store.ts';
import { PreviousIncarnations } from './previous-incarnations.ts';
import { handleRetirement, type RetirementReply } from './retirements.ts';

const key = (name: string): ObjectKey => objectKey('b', name);
const history = new History(
  createCommand(),
  incarnationCommand('of n2', [], { member: n2, store: 'folder 2' }),
  incarnationCommand('before', []),
  incarnationCommand('now', []),
);
const ended = logIndex(history.member('n1').grant - 1);

let disk: TestStore;
let hints: HintStore;

/** The second node's answer about the ended actors of the first one. */
function query(): Promise<RetirementReply> {
  const servingState = new ServingState({ isPending: () => false, isDone: true });
  servingState.setActor(actorOf(memberNumber(2), history.member('n2').grant));
  const { store } = disk;
  const view = new MembershipView(history.present);
  const deps = { self: n2, store, hints, servingState, currentView: () => view, hasAllData: () => true };
  const request = { member: memberNumber(1), floor: ended, entries: undefined };
  return handleRetirement({ ...deps, previous: new PreviousIncarnations(store, () => new Map()) }, request);
}

function keep(name: string, version = new Uint8Array(1)): void {
  const written = dots(`1.${ended}.1`);
  const siblings = [{ dot: dot(`1.${ended}.1`), version }];
  const writes = hintedWrites({ siblings, context: written }, written);
  hints.add(memberNumber(3), { epoch: epoch(1), partition: partition(0), key: key(name) }, writes, 'required');
}

beforeEach(async () => {
  disk = await openTestStore();
  hints = new HintStore(disk.store, disk.clock, 100 << 20, disk.logger);
});

describe('asked what it holds of ended actors, a node', () => {
  it('tells what its hints hold', async () => {
    keep('k');
    expect(await query()).toMatchObject({ kind: 'writes', inHints: new Map([[partition(0), dots(`1.${ended}.1`)]]) });
  });

  it('looks through no more hints than it can in one step', async () => {
    for (let i = 0; i < 8; i++) keep(`large ${i}`, new Uint8Array(1 << 20));
    expect(await query()).toMatchObject({ kind: 'refused', reason: expect.stringContaining('to be delivered first') });
  });

  it('waits for a hint that it cannot read, and in the end speaks without one that is damaged (isolate-damage)', async () => {
    keep('k');
    keep('damaged');
    disk.store.applyMeta([{ key: `hint/3/${key('damaged')}`, value: Uint8Array.of(9) }]);
    hints = new HintStore(disk.store, disk.clock, 100 << 20, disk.logger);
    expect(await query()).toEqual({ kind: 'refused', reason: 'hints that cannot be read now' });
    disk.clock.advance(60_000);
    expect(await query()).toMatchObject({ kind: 'writes', inHints: new Map([[partition(0), dots(`1.${ended}.1`)]]) });
  });

  it('waits for one that it finds in answering', async () => {
    keep('k');
    disk.store.applyMeta([{ key: `hint/3/${key('k')}`, value: Uint8Array.of(9) }]);
    expect(await query()).toMatchObject({ kind: 'refused' });
  });
});
