import { describe, expect, it } from 'vitest';
import { actorOf } from '../core/causality/dot.ts';
import { logIndex, memberNumber, partition } from '../core/ids.ts';
import { InvariantViolation } from '../core/invariant.ts';
import { Permissions } from './permissions.ts';

const first = partition(0);
const second = partition(1);
const whole = { isPending: () => false, isDone: true };
const actor = (incarnation: number) => actorOf(memberNumber(1), logIndex(incarnation));

describe('the permissions of a node', () => {
  it('lets reads wait until it has a grant', () => {
    const permissions = new Permissions(whole);
    const ran: string[] = [];
    permissions.whenReadable(first, () => ran.push('waited'));
    expect(permissions).toMatchObject({ actor: undefined, mayRead: false });
    expect(ran).toEqual([]);
    permissions.setActor(actor(5));
    permissions.whenReadable(first, () => ran.push('at once'));
    expect(permissions).toMatchObject({ actor: actor(5), mayRead: true, isProvisional: false });
    expect(ran).toEqual(['waited', 'at once']);
  });

  it('lets reads through provisionally, but no writes, until the grant comes', () => {
    const permissions = new Permissions(whole);
    let runs = 0;
    permissions.whenReadable(first, () => runs++);
    permissions.readProvisionally();
    expect(permissions).toMatchObject({ actor: undefined, mayRead: true, isProvisional: true });
    permissions.setActor(actor(5));
    expect(permissions.isProvisional).toBe(false);
    expect(runs).toBe(1);
  });

  it('forgets a read that was called off', () => {
    const permissions = new Permissions(whole);
    let runs = 0;
    permissions.whenReadable(first, () => runs++)();
    permissions.setActor(actor(5));
    expect(runs).toBe(0);
  });

  it('takes later grants only', () => {
    const permissions = new Permissions(whole);
    permissions.setActor(actor(5));
    permissions.setActor(actor(6));
    expect(() => permissions.setActor(actor(6))).toThrow(InvariantViolation);
  });

  it('neither reads nor coordinates where it is catching up, and does elsewhere', () => {
    const permissions = new Permissions({ isPending: (one) => one === first, isDone: false });
    permissions.setActor(actor(5));
    expect([permissions.isReadable(first), permissions.actorOf(first)]).toEqual([false, undefined]);
    expect(() => permissions.whenReadable(first, () => {})).toThrow('this node compares its data with other owners');
    expect([permissions.isReadable(second), permissions.actorOf(second)]).toEqual([true, actor(5)]);
    expect(permissions).toMatchObject({ actor: actor(5), mayCoordinate: false });
  });

  it('ends no catch-up under a grant that is doubted, nor without one', () => {
    const permissions = new Permissions({ isPending: () => true, isDone: false });
    expect(permissions.safeActor).toBeUndefined();
    permissions.setActor(actor(5));
    expect(permissions.safeActor).toBe(actor(5));
    permissions.noteLostWrite();
    expect(permissions).toMatchObject({ actor: actor(5), safeActor: undefined });
    permissions.setActor(actor(6));
    expect(permissions.safeActor).toBe(actor(6));
    permissions.revoke();
    expect(permissions).toMatchObject({ actor: undefined, safeActor: undefined });
  });

  it('shows nothing to a read that waited for the grant, when the partition turns out to be catching up', () => {
    let isOpen = false;
    const permissions = new Permissions({ isPending: () => isOpen, isDone: false });
    let runs = 0;
    permissions.whenReadable(first, () => runs++);
    isOpen = true;
    permissions.setActor(actor(5));
    expect(runs).toBe(0);
  });
});
