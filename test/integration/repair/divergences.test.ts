import { beforeEach, describe, expect, it } from 'vitest';
import { isOwnershipStable } from '../../../src/core/cluster/ownership-change.ts';
import { partition } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { callIdOf, isProposal, isReply, requestMethod, withoutDeadline } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { put } from '../../support/requests.ts';

let cluster: InProcessCluster;
const api = (node: string) => cluster.node(node).api;
const writeSome = async (keys: readonly string[]): Promise<void> => {
  for (const key of keys) await cluster.settle(api('n1').keys.write(put(key, 'v')));
};

describe('what owners say of each other', () => {
  beforeEach(async () => {
    cluster = new InProcessCluster({ partitions: 1 });
    await cluster.start();
    await writeSome(['a', 'b']);
    await cluster.until(() => api('n1').sync().unheard === 0, 'all to have been asked');
    await cluster.pass(4000);
  });

  it('is nothing while they have the same', () => {
    expect(api('n1').sync()).toMatchObject({ oldestMs: null, partitions: [] });
  });

  it('is asked for by one of two, not by both', async () => {
    let queried = 0;
    cluster.loses = (from, to, message) => {
      if (from !== 'n3' && to !== 'n3' && requestMethod(message) === METHOD.unchanged) queried++;
      return false;
    };
    await cluster.pass(60_000);
    // Each waits for 2 s, plus or minus one, and the first one asks: every 1.67 s. If both asked, there would be 60
    // requests.
    expect(queried).toBeGreaterThan(30);
    expect(queried).toBeLessThan(45);
  });

  it('is asked about every partition only after something has changed', async () => {
    let compared = 0;
    cluster.loses = (_from, _to, message) => {
      if (requestMethod(message) === METHOD.sync) compared++;
      return false;
    };
    await cluster.pass(30_000);
    expect(compared).toBe(0);
    await writeSome(['c']);
    await cluster.pass(10_000);
    expect(compared).toBeGreaterThan(0);
    compared = 0;
    await cluster.pass(30_000);
    expect(compared).toBe(0);
  });

  it('is how much the one that is away lacks, and since when, and no more once it is back and has it', async () => {
    await cluster.crash('n3');
    await cluster.pass(2000);
    await writeSome(['a', 'b', 'c', 'd', 'e']);
    await cluster.pass(10_000);
    const { oldestMs, partitions } = api('n1').sync();
    expect(partitions).toMatchObject([{ peer: 'n3', missingHere: 0, missingThere: 5 }]);
    expect(oldestMs).toBeGreaterThan(6000);
    await cluster.pass(5000);
    expect(api('n1').sync().oldestMs).toBe((oldestMs ?? 0) + 5000);
    await cluster.start(['n3']);
    await cluster.until(() => api('n1').sync().oldestMs === null, 'n3 to have all', 10_000);
  });
});

describe('a difference that a late message shows', () => {
  const differences = () => cluster.ids.flatMap((id) => api(id).sync().partitions);
  let late: readonly [from: string, to: string, message: Uint8Array] | undefined;

  beforeEach(async () => {
    late = undefined;
    cluster = new InProcessCluster({ partitions: 1 });
    await cluster.start();
    await cluster.pass(4000);
  });

  it('is not reported for ever by owners that have since found that they have the same', async () => {
    const writes: readonly (number | undefined)[] = [METHOD.replicate, METHOD.replicateAll];
    cluster.loses = (from, to, message) => {
      if (from !== 'n2' || requestMethod(message) !== METHOD.missing)
        return to === 'n2' && writes.includes(requestMethod(message));
      late = [from, to, withoutDeadline(message)];
      return true;
    };
    await writeSome(['a']);
    await cluster.until(() => late !== undefined, 'n2 to ask for the write');
    cluster.loses = () => false;
    await cluster.pass(20_000);
    expect(differences()).toEqual([]);
    cluster.send(...(late ?? expect.unreachable()));
    await cluster.until(() => differences().length > 0, 'the message to arrive');
    await cluster.pass(10_000);
    expect(differences()).toEqual([]);
  });

  it('is not reported for ever about a node that has dropped the partition', async () => {
    const [owner = '', , former = ''] = api('n1').ringOf('b', 'a').owners;
    const state = () => cluster.node(owner).membership.view?.state ?? expect.unreachable();
    await writeSome(['a']);
    await cluster.settle(api(owner).changes.stage({ kind: 'replication', n: 2 }, 5000));
    await cluster.settle(api(owner).changes.apply(api(owner).cluster().epoch, 5000));
    await cluster.until(() => state().ownership[0]?.former !== undefined, 'the partition to be switched');
    cluster.loses = (from, _to, message) => from === former && isProposal(message);
    await cluster.until(() => cluster.store(former).causalClock(partition(0)).length === 0, 'the drop');
    let syncId: number | undefined;
    cluster.loses = (from, to, message) => {
      if (late !== undefined) return false;
      if (from === owner && to === former && requestMethod(message) === METHOD.sync) syncId = callIdOf(message);
      if (from === former && to === owner && isReply(message) && callIdOf(message) === syncId)
        late = [from, to, Uint8Array.from(message)];
      return late !== undefined || (from === former && isProposal(message));
    };
    await cluster.until(() => isOwnershipStable(state()), 'all to know of the drop');
    await cluster.pass(3000);
    cluster.send(...(late ?? expect.unreachable()));
    await cluster.until(() => differences().length > 0, 'the message to arrive');
    await cluster.pass(10_000);
    expect(differences()).toEqual([]);
  });
});
