/** Rule sweep-older-pages. */
import { beforeEach, describe, expect, it } from 'vitest';
import { timestampMs } from '../../../src/core/causality/timestamp.ts';
import { List } from '../../../src/features/collections/types/list.ts';
import { pagedValue } from '../../../src/features/collections/types/stored-value.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { itemAt, itemsUpTo, LargeList } from '../../support/large-lists.ts';
import { redisUpdate } from '../../support/redis-updates.ts';
import { errorOf, put } from '../../support/requests.ts';

/** The sweeper's grace period, and a tick before and after it. */
const SWEEP_MS = 8000;
let cluster: InProcessCluster;
let list: LargeList;

async function start(nodes: number): Promise<void> {
  cluster = new InProcessCluster({ nodes, partitions: 1 });
  await cluster.start();
  list = new LargeList(cluster);
  await list.createBucket();
}

async function untilNoPages(): Promise<void> {
  const pages = () => cluster.ids.flatMap((id) => list.pagesAt(id));
  for (let waitedMs = 0; waitedMs < 100_000 && pages().length > 0; waitedMs += 1000) await cluster.pass(1000);
  expect(pages()).toEqual([]);
}

describe('the sweeper of a busy key', () => {
  it('keeps the pages of a write that follows its read in the same round', async () => {
    await start(3);
    let pushed = 0;
    const pushes: Promise<unknown>[] = [];
    const push = (): void => {
      const change = redisUpdate([['RPUSH', itemAt(pushed++)]]);
      pushes.push(cluster.node('n1').api.keys.write(put(list.key, '', { bucket: list.bucket, change })));
    };
    for (; pushed < 10; await cluster.settle(Promise.all(pushes))) push();
    // The first sweep is due a second after the first page. Writes queue before and behind its read.
    await cluster.pass(900);
    for (const id of ['n2', 'n3']) cluster.pause(id);
    for (let i = 0; i < 30; i++) {
      push();
      await cluster.pass(8);
    }
    for (const id of ['n2', 'n3']) cluster.resume(id);
    await cluster.settle(Promise.all(pushes));
    await cluster.pass(SWEEP_MS);
    for (const id of cluster.ids) await cluster.stop(id);
    await cluster.start();
    await cluster.pass(3000);
    expect(await list.items('n1')).toEqual(itemsUpTo(pushed));
  });
});

describe('the sweeper of a single node', () => {
  beforeEach(() => start(1));

  it('deletes pages that become garbage while others wait for their deletion', async () => {
    await list.send('n1', ['RPUSH', ...itemsUpTo(400)]);
    await list.send('n1', ['LTRIM', '0', '149']);
    await cluster.pass(2000);
    await list.send('n1', ['LTRIM', '0', '19']);
    await cluster.pass(2 * SWEEP_MS);
    expect(list.pagesAt('n1').length).toBeLessThan(10);
    expect(await list.items('n1')).toEqual(itemsUpTo(20));
    await list.send('n1', ['DEL']);
    await untilNoPages();
  });

  it('makes a put fail whose staged pages it has taken for garbage, because the time has jumped', async () => {
    await list.send('n1', ['RPUSH', 'small']);
    const { pages, ...head } = pagedValue({ type: 'list', items: List.of([itemAt(0)]) }, 'copy', () => 'only');
    let endStaging = (): void => {};
    async function* batches() {
      yield pages;
      await new Promise<void>((resolve) => {
        endStaging = resolve;
      });
    }
    const change = { kind: 'put', ...head, meta: [] } as const;
    const request = put(list.key, '', { bucket: list.bucket, change, staged: { batches: batches(), bytes: 50e6 } });
    const written = cluster.node('n1').api.keys.write(request);
    await cluster.pass(100);
    cluster.wallAheadMs.set('n1', 600_000);
    await untilNoPages();
    endStaging();
    expect((await errorOf(cluster.settle(written))).details.outcome).toBe('not_applied');
    expect(await list.items('n1')).toEqual(['small']);
  });

  it('deletes the pages that were staged for a put that failed, on a key that stays idle', async () => {
    await list.send('n1', ['RPUSH', 'small']);
    const { pages, ...head } = pagedValue({ type: 'list', items: List.of([itemAt(0)]) }, 'unused', () => 'only');
    const staged = { batches: [pages], bytes: 2000 };
    const change = { kind: 'put', ...head, meta: [] } as const;
    const request = put(list.key, '', { bucket: list.bucket, change, staged, condition: { kind: 'absent' } });
    expect((await errorOf(cluster.settle(cluster.node('n1').api.keys.write(request)))).code).toBe(
      'precondition-failed',
    );
    await cluster.pass(SWEEP_MS);
    expect(list.pagesAt('n1')).toHaveLength(1);
    await untilNoPages();
    expect(await list.items('n1')).toEqual(['small']);
  });
});

describe('the sweeper after the time was set back by an hour', () => {
  const clockMsOf = (id: string): number => timestampMs(cluster.node(id).hlc.last);

  async function leaveStagedPages(nodes: number): Promise<void> {
    await start(nodes);
    await list.send('n1', ['RPUSH', 'small']);
    for (const id of cluster.ids) cluster.wallAheadMs.set(id, -3_600_000);
    await cluster.pass(5000);
    const { pages, ...head } = pagedValue({ type: 'list', items: List.of([itemAt(0)]) }, 'unused', () => 'only');
    const staged = { batches: [pages], bytes: 2000 };
    const change = { kind: 'put', ...head, meta: [] } as const;
    const request = put(list.key, '', { bucket: list.bucket, change, staged, condition: { kind: 'absent' } });
    await errorOf(cluster.settle(cluster.node('n1').api.keys.write(request)));
    expect(list.pagesAt('n1')).toHaveLength(1);
  }

  it.each([1, 3])('deletes staged pages on %i nodes before the time has caught up', async (nodes) => {
    await leaveStagedPages(nodes);
    await untilNoPages();
    expect(await list.items('n1')).toEqual(['small']);
  });

  it('keeps the clock of a node that is cut off within reach of the others', async () => {
    await leaveStagedPages(3);
    await cluster.pass(3000);
    cluster.loses = (from, to) => from === 'n1' || to === 'n1';
    await cluster.pass(20_000);
    expect(clockMsOf('n1') - clockMsOf('n2')).toBeLessThan(1000);
    cluster.loses = () => false;
    await untilNoPages();
  });
});
