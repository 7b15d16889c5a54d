import { beforeEach, describe, expect, it } from 'vitest';
import { createCommand, History, n1, n2 } from '../../../../test/support/cluster-states.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNetwork, peersInMemory } from '../../../../test/support/memory-network.ts';
import { memoryLogger, seededRandom } from '../../../../test/support/rpc-ports.ts';
import { ByteWriter } from '../../../core/bytes.ts';
import { actorOf } from '../../../core/causality/dot.ts';
import { type DotSet, dotSetOf } from '../../../core/causality/dot-set.ts';
import { logIndex, memberNumber, partition } from '../../../core/ids.ts';
import { Calls } from '../../../platform/rpc/calls.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import { readSyncRequest, SYNC, writeSyncReply } from '../anti-entropy/messages/sync.ts';
import { OwnerClocks } from './owner-clocks.ts';

const view = new MembershipView(new History(createCommand()).present);
const OWNER = memberNumber(2);
const OTHER = memberNumber(3);
const at = partition(0);
const dots = (...counters: readonly number[]): DotSet =>
  dotSetOf(counters.map((counter) => ({ actor: actorOf(memberNumber(1), logIndex(4)), counter })));

describe('the clocks of owners for which there are hints', () => {
  let clock: ManualClock;
  let clocks: OwnerClocks;
  let held: DotSet;
  let queried: number;

  /** `n2` responds as an owner whose clock of partition 0 is `held`. */
  const replies: RequestHandler = (body, request) => {
    queried++;
    expect(readSyncRequest(body).digests.map((one) => one.partition)).toEqual(view.partitionsOf(n2));
    const out = new ByteWriter();
    writeSyncReply(out, {
      differing: [{ partition: at, causalClock: held }],
      rejected: [],
      mismatched: [],
      uncompared: [],
    });
    request.reply(out.view());
  };
  const query = (): void => {
    for (const member of view.state.members) if (member.number === OWNER) clocks.refresh(view, member);
    clock.advance(0);
  };
  const has = (...counters: readonly number[]): boolean => clocks.has(OWNER, at, dots(...counters));

  beforeEach(async () => {
    clock = new ManualClock();
    [held, queried] = [dots(1, 2), 0];
    const network = new MemoryNetwork(clock);
    const start = async (node: typeof n1, seed: number): Promise<Calls> => {
      const transport = network.transport(node);
      const ports = { clock, random: seededRandom(seed), logger: memoryLogger() };
      const calls = new Calls({ transport, ...ports });
      calls.serve(SYNC, replies);
      await calls.start();
      transport.setPeers(peersInMemory(n1, n2));
      return calls;
    };
    clocks = new OwnerClocks(await start(n1, 1), clock);
    await start(n2, 2);
    clock.advance(0);
  });

  it('say nothing before they were asked for, and nothing of other owners and partitions', () => {
    expect(has(1)).toBe(false);
    query();
    expect(has(1)).toBe(true);
    expect(clocks.has(OWNER, partition(1), dots(1))).toBe(false);
    expect(clocks.has(OTHER, at, dots(1))).toBe(false);
  });

  it('have what was told whole, or do not have it', () => {
    query();
    expect([has(1, 2), has(2, 3), has(3)]).toEqual([true, false, false]);
  });

  it('are asked for twice a second at most, and grow', () => {
    for (let i = 0; i < 10; i++) query();
    expect(queried).toBe(1);
    held = dots(1, 2, 3);
    clock.advance(500);
    query();
    expect(queried).toBe(2);
    expect(has(3)).toBe(true);
  });

  it('are gone when they are forgotten', () => {
    query();
    clocks.forget(OWNER);
    expect(has(1)).toBe(false);
  });
});
