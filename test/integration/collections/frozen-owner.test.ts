/** Rules no-single-wait and bounded-waits, for the messages that carry pages. All times are virtual. */

import { beforeEach, describe, expect, it } from 'vitest';
import { partition } from '../../../src/core/ids.ts';
import { PAGED_TYPE } from '../../../src/core/pages/head.ts';
import { List } from '../../../src/features/collections/types/list.ts';
import { pagedValue } from '../../../src/features/collections/types/stored-value.ts';
import { runAloneWithFastClock } from '../../support/fast-clock.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { itemsUpTo, LargeList } from '../../support/large-lists.ts';
import { errorOf, get, put } from '../../support/requests.ts';

const ITEMS = itemsUpTo(20);
const TIMEOUT_MS = 500;
let cluster: InProcessCluster;
let list: LargeList;
let owners: readonly string[];
let first: string;
let outsider: string;

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 5, partitions: 1 });
  await cluster.start();
  list = new LargeList(cluster);
  await list.createBucket();
  owners = (cluster.node('n1').membership.view?.servingOwnersOf(partition(0)) ?? []).map(({ id }) => id);
  first = owners[0] as string;
  outsider = cluster.ids.find((id) => !owners.includes(id)) as string;
});

/** Writes the list as COPY and RENAME do. */
function startCopy(node: string, timeoutMs: number) {
  let ids = 0;
  const { pages, ...head } = pagedValue({ type: 'list', items: List.of(ITEMS) }, 'copy', () => `p${ids++}`);
  const change = { kind: 'put', ...head, meta: [] } as const;
  const staged = { batches: [pages], bytes: 40_000 };
  return cluster.node(node).api.keys.write(put(list.key, '', { bucket: list.bucket, change, staged, timeoutMs }));
}

/** Throws if the request outlasts its timeout. */
const copyThrough = (node: string) => cluster.settle(startCopy(node, TIMEOUT_MS), TIMEOUT_MS + 10);

/** Keeps back the outsider's puts of heads, until the returned function is called. */
function holdHeads(): () => void {
  const heads: Parameters<typeof cluster.send>[] = [];
  cluster.loses = (from, to, message) =>
    from === outsider && Buffer.from(message).includes(PAGED_TYPE) && heads.push([from, to, Buffer.from(message)]) > 0;
  return () => {
    cluster.loses = () => false;
    for (const head of heads) cluster.send(...head);
  };
}

describe('the copy of a large list', () => {
  it('is hedged around a frozen first owner, and survives sweeps after that owner has stored it too', async () => {
    cluster.pause(first);
    await copyThrough(outsider);
    cluster.resume(first);
    await cluster.pass(8000);
    for (const owner of owners) expect(await list.items(owner)).toEqual(ITEMS);
  });

  it('leaves no page behind if the frozen owner stores it only after the key was deleted', async () => {
    cluster.pause(first);
    await copyThrough(outsider);
    await list.send(outsider, ['DEL']);
    cluster.resume(first);
    await cluster.pass(100);
    const pages = () => owners.flatMap((id) => list.pagesAt(id));
    expect(pages()).not.toEqual([]);
    for (let seconds = 0; seconds < 100 && pages().length > 0; seconds++) await cluster.pass(1000);
    expect(pages()).toEqual([]);
  });

  it.each([['small'], []])(
    'fails if the time jumps, and its pages are swept, while its head is in flight',
    async (...items) => {
      for (const item of items) await list.send(first, ['RPUSH', item]);
      const deliver = holdHeads();
      const copy = startCopy(outsider, 60_000);
      await cluster.pass(100);
      for (const id of cluster.ids) cluster.wallAheadMs.set(id, 100_000);
      await cluster.until(() => owners.every((id) => list.pagesAt(id).length === 0), 'the pages are swept');
      deliver();
      await expect(cluster.settle(copy)).rejects.toMatchObject({
        code: 'deadline-exceeded',
        details: { outcome: 'not_applied' },
      });
      await list.send(first, ['RPUSH', 'next']);
      expect(await list.items(first)).toEqual([...items, 'next']);
    },
  );

  it('leaves no page behind if its coordinator has run with a fast clock', async () => {
    await runAloneWithFastClock(cluster, outsider, list.bucket);
    await copyThrough(outsider);
    await list.send(first, ['DEL']);
    await cluster.pass(40_000);
    expect(owners.flatMap((id) => list.pagesAt(id))).toEqual([]);
  });

  it('keeps its pages until it times out, since a proposer of release 0.6.0 relies on that', async () => {
    const deliver = holdHeads();
    const copy = startCopy(outsider, 60_000);
    await cluster.pass(30_000);
    deliver();
    await cluster.settle(copy);
    expect(await list.items(first)).toEqual(ITEMS);
  });

  it('is stored only once if the first owner stalls briefly', async () => {
    cluster.pause(first);
    cluster.clock.after(150, () => cluster.resume(first));
    await copyThrough(outsider);
    await cluster.pass(500);
    const replica = cluster.node(first).replicas.of(partition(0));
    expect(new Set(list.pagesAt(first).map((key) => replica?.container(key).siblings.length))).toEqual(new Set([1]));
  });

  it('names the owners that are silent at the deadline', async () => {
    for (const owner of owners.slice(1)) cluster.pause(owner);
    const { details } = await errorOf(copyThrough(first));
    expect(details.failed).toEqual(owners.slice(1).map((node) => ({ node, code: 'timeout', reason: 'timeout' })));
  });

  it.each(['an owner', 'another node'])('fails by its deadline without a majority, through %s', async (through) => {
    for (const owner of owners.slice(1)) cluster.pause(owner);
    const { code, details } = await errorOf(copyThrough(through === 'an owner' ? first : outsider));
    expect([code, details.outcome]).toEqual(['quorum-impossible', 'not_applied']);
  });
});

describe('a node that fetches pages', () => {
  async function pagesAtOutsider() {
    await copyThrough(first);
    const request = get(list.key, { bucket: list.bucket, paged: true, timeoutMs: TIMEOUT_MS });
    const [head] = (await cluster.settle(cluster.node(outsider).api.keys.get(request))).siblings;
    if (head?.pages === undefined) throw new Error('expected a paged value');
    return head.pages;
  }

  it('hedges around a frozen owner without using the hedge budget', async () => {
    const pages = await pagesAtOutsider();
    const { hedges } = cluster.node(outsider);
    const before = hedges.hedged;
    cluster.pause(first);
    await cluster.settle(pages.fetchMissing(['copy.p0']), TIMEOUT_MS);
    expect(Buffer.from(pages.read('copy.p0')).toString()).toContain(ITEMS[0]);
    expect(hedges.hedged).toBe(before);
  });

  it('fails by the timeout of its request if all owners are frozen', async () => {
    const pages = await pagesAtOutsider();
    for (const owner of owners) cluster.pause(owner);
    const error = await errorOf(cluster.settle(pages.fetchMissing(['copy.p0']), TIMEOUT_MS + 10));
    expect(error.code).toBe('quorum-impossible');
  });
});
