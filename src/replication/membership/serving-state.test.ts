import { describe, expect, it } from 'vitest';
import { actorOf } from '../../core/causality/dot.ts';
import { logIndex, memberNumber, partition } from '../../core/ids.ts';
import { InvariantViolation } from '../../core/invariant.ts';
import { ServingState } from './serving-state.ts';

const first = partition(0);
const second = partition(1);
const whole = { isPending: () => false, isDone: true };
const actor = (incarnation: number) => actorOf(memberNumber(1), logIndex(incarnation));

describe('the permissions of a node', () => {
  it('lets reads wait until it has a grant', () => {
    const servingState = new ServingState(whole);
    const ran: string[] = [];
    servingState.whenReadable(first, () => ran.push('waited'));
    expect(servingState).toMatchObject({ actor: undefined, mayRead: false });
    expect(ran).toEqual([]);
    servingState.setActor(actor(5));
    servingState.whenReadable(first, () => ran.push('at once'));
    expect(servingState).toMatchObject({ actor: actor(5), mayRead: true, isProvisional: false });
    expect(ran).toEqual(['waited', 'at once']);
  });

  it('lets reads through provisionally, but no writes, until the grant comes', () => {
    const servingState = new ServingState(whole);
    let runs = 0;
    servingState.whenReadable(first, () => runs++);
    servingState.readProvisionally();
    expect(servingState).toMatchObject({ actor: undefined, mayRead: true, isProvisional: true });
    servingState.setActor(actor(5));
    expect(servingState.isProvisional).toBe(false);
    expect(runs).toBe(1);
  });

  it('forgets a read that was called off', () => {
    const servingState = new ServingState(whole);
    let runs = 0;
    servingState.whenReadable(first, () => runs++)();
    servingState.setActor(actor(5));
    expect(runs).toBe(0);
  });

  it('takes later grants only', () => {
    const servingState = new ServingState(whole);
    servingState.setActor(actor(5));
    servingState.setActor(actor(6));
    expect(() => servingState.setActor(actor(6))).toThrow(InvariantViolation);
  });

  it('neither reads nor coordinates where it is catching up, and does elsewhere', () => {
    const servingState = new ServingState({ isPending: (one) => one === first, isDone: false });
    servingState.setActor(actor(5));
    expect([servingState.isReadable(first), servingState.actorOf(first)]).toEqual([false, undefined]);
    expect(() => servingState.whenReadable(first, () => {})).toThrow('this node compares its data with other owners');
    expect([servingState.isReadable(second), servingState.actorOf(second)]).toEqual([true, actor(5)]);
    expect(servingState).toMatchObject({ actor: actor(5), mayCoordinate: false });
  });

  it('ends no catch-up under a grant that is doubted, nor without one', () => {
    const servingState = new ServingState({ isPending: () => true, isDone: false });
    expect(servingState.safeActor).toBeUndefined();
    servingState.setActor(actor(5));
    expect(servingState.safeActor).toBe(actor(5));
    servingState.noteLostWrite();
    expect(servingState).toMatchObject({ actor: actor(5), safeActor: undefined });
    servingState.setActor(actor(6));
    expect(servingState.safeActor).toBe(actor(6));
    servingState.revoke();
    expect(servingState).toMatchObject({ actor: undefined, safeActor: undefined });
  });

  it('shows nothing to a read that waited for the grant, when the partition turns out to be catching up', () => {
    let isOpen = false;
    const servingState = new ServingState({ isPending: () => isOpen, isDone: false });
    let runs = 0;
    servingState.whenReadable(first, () => runs++);
    isOpen = true;
    servingState.setActor(actor(5));
    expect(runs).toBe(0);
  });
});
