/** Messages and requests that outlive the stage in which they began, while partitions change their owners. */

import { beforeEach, describe, expect, it } from 'vitest';
import type { StagedChange } from '../../../src/core/cluster/cluster-state.ts';
import { isOwnershipStable } from '../../../src/core/cluster/ownership-change.ts';
import { nodeId, partition } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isRaft, isReply, requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, valuesOf } from '../../support/requests.ts';

const PARTITIONS = 8;
const KEYS = Array.from({ length: 40 }, (_, i) => `key-${i}`);

interface Kept {
  readonly from: string;
  readonly to: string;
  readonly message: Uint8Array;
}

let cluster: InProcessCluster;
let kept: Kept[];
const api = (id: string) => cluster.node(id).api;
const stateOf = (id: string) => cluster.node(id).membership.view?.state;
const ownersOf = (key: string, at = 'n1'): readonly string[] => api(at).ringOf('b', key).owners;

async function apply(change: StagedChange, at = 'n1'): Promise<void> {
  await cluster.settle(api(at).changes.stage(change, 5000));
  await cluster.settle(api(at).changes.apply(api(at).cluster().epoch, 5000));
}

const rest = () =>
  cluster.until(
    () =>
      cluster.ids.every((id) => {
        const state = stateOf(id);
        return state !== undefined && isOwnershipStable(state);
      }),
    'every partition to be in place',
  );

/** Holds back these messages, until {@link deliver}. */
function keep(isKept: (from: string, to: string, message: Uint8Array) => boolean): void {
  cluster.loses = (from, to, message) => {
    if (!isKept(from, to, message)) return false;
    kept.push({ from, to, message: Uint8Array.from(message) });
    return true;
  };
}

async function deliver(): Promise<void> {
  cluster.loses = () => false;
  for (const { from, to, message } of kept.splice(0)) cluster.send(from, to, message);
  await cluster.pass(50);
}

const leftovers = () =>
  cluster.ids.map((id) => {
    const own = new Set(cluster.node(id).membership.view?.partitionsOf(nodeId(id)));
    const foreign = Array.from({ length: PARTITIONS }, (_, at) => partition(at)).filter((at) => !own.has(at));
    return foreign.reduce((sum, at) => sum + cluster.store(id).scan(at, undefined, 100).length, 0);
  });

beforeEach(async () => {
  kept = [];
  cluster = new InProcessCluster({ nodes: 5, n: 3, partitions: PARTITIONS, sloppy: true });
  await cluster.start();
});

describe('while partitions change their owners', () => {
  it('a node takes in nothing more of a partition whose copy it has dropped', async () => {
    for (const key of KEYS) await cluster.settle(api('n1').keys.write(put(key, 'before', { w: 'all' })));
    keep((_, __, message) => isReply(message) && Buffer.from(message).includes('before'));
    await apply({ kind: 'replication', n: 4 });
    await cluster.until(() => kept.length >= 5, 'the next owners to fetch');
    await apply({ kind: 'replication', n: 3 });
    await rest();
    expect(leftovers()).toEqual([0, 0, 0, 0, 0]);
    await deliver();
    expect(leftovers()).toEqual([0, 0, 0, 0, 0]);
  });

  it('a former owner does not acknowledge a write whose read has ended late', async () => {
    const key = KEYS.find((one) => ownersOf(one)[1] === 'n5') ?? '';
    keep((from, _, message) => from === 'n5' && requestMethod(message) === METHOD.summary);
    const open = api('n5').keys.write(put(key, 'late', { w: 1, idempotencyKey: 'once', timeoutMs: 60_000 }));
    open.catch(() => {});
    await apply({ kind: 'leave', id: nodeId('n5') });
    await cluster.until(() => leftovers()[4] === 0 && !ownersOf(key).includes('n5'), 'n5 to own nothing');
    await cluster.until(() => stateOf('n5')?.ownership.every(({ change }) => change === undefined) === true, 'the end');
    await cluster.pass(1100);
    await deliver();
    // The write starts again in the newer view, so the acknowledgement is that of a present owner.
    const { quorum } = await cluster.settle(open);
    const [acknowledger = ''] = quorum.timings.map(({ node }) => node);
    expect(quorum).toMatchObject({ owners: 1, fallbacks: 0, epoch: stateOf('n1')?.epoch });
    expect(ownersOf(key)).toContain(acknowledger);
    expect(leftovers()[4]).toBe(0);
    await cluster.crash('n5');
    expect(valuesOf(await cluster.settle(api(acknowledger).keys.get(get(key, { r: 'all' }))))).toEqual(['late']);
  });

  it('an owner that has not heard of the change does not have former owners alone acknowledge a write', async () => {
    const key = KEYS.find((one) => !ownersOf(one).includes('n1')) ?? '';
    const [first = ''] = ownersOf(key);
    cluster.loses = (_, to, message) => to === first && isRaft(message);
    const before = stateOf(first)?.epoch;
    await apply({ kind: 'replication', n: 5 });
    await cluster.pass(1500);
    expect(stateOf(first)?.epoch).toBe(before);
    const error = await errorOf(cluster.settle(api('n1').keys.write(put(key, 'v', { w: 'all' }))));
    expect(error).toMatchObject({ code: 'quorum-not-met' });
  });
});

describe('a forwarded write', () => {
  it('is refused in time by a node with an earlier view that would not stand in for anybody', async () => {
    cluster = new InProcessCluster({ nodes: 7, n: 3, partitions: PARTITIONS, sloppy: true });
    await cluster.start();
    // The first three fallbacks stand in for the owners, so the fourth forwards the write to them.
    const { owners, preferenceList } = api('n1').ringOf('b', 'k');
    const writer = preferenceList[6] ?? '';
    const other = preferenceList.slice(3, 6).find((id) => id !== api('n1').cluster().leader);
    cluster.loses = (_, to, message) => to === other && isRaft(message);
    await cluster.settle(api(writer).putBucket('c', { r: 1 }, 5000));
    for (const owner of owners) cluster.cut(writer, owner);
    await cluster.pass(3000);
    let queried = 0;
    cluster.loses = (_, to, message) => {
      if (to === other && requestMethod(message) === METHOD.store) queried++;
      return to === other && isRaft(message);
    };
    const error = await errorOf(cluster.settle(api(writer).keys.write(put('k', 'v', { w: 1, timeoutMs: 5000 }))));
    expect([queried, error.details.outcome]).toEqual([1, 'not_applied']);
  });
});
