import { expect, it, vi } from 'vitest';
import { LIST_CHANGES } from '../../../src/features/listings/changed-keys.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { put } from '../../support/requests.ts';

const bucket = 'messages~room';
const PARTITIONS = 8;
const ROOMS = ['b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j', 'k', 'l', 'm'];
/** Far less than the time after which a feed polls without being woken. */
const WOKEN_MS = 500;

async function fiveNodes() {
  const cluster = new InProcessCluster({ nodes: 5, partitions: PARTITIONS });
  await cluster.start();
  const { owners, partition } = cluster.node('n1').api.ringOf(bucket, 'a');
  const outsider = cluster.ids.find((id) => !owners.includes(id)) ?? '';
  const write = (key: string) => cluster.settle(cluster.node('n1').api.keys.write(put(key, 'v', { bucket, w: 'all' })));
  const follow = (prefix: string | undefined, since: string, node: string = outsider) => {
    const { feeds } = cluster.node(node).api;
    const request = { bucket, prefix, since };
    const reader = { events: [] as string[], step: feeds.begin(request) };
    void (async () => {
      for (;;) {
        reader.step = await feeds.next(request, reader.step);
        for (const event of reader.step.events)
          reader.events.push(event.kind === 'change' ? event.entry.key : `${event.kind} ${event.partition}`);
      }
    })();
    return reader;
  };
  return { cluster, partition, write, follow };
}

it('a feed of one partition key completes all partitions, and queries only its own', async () => {
  const { cluster, partition, write, follow } = await fiveNodes();
  for (const key of ['a/1', 'b/1']) await write(key);
  const queries = vi.spyOn(LIST_CHANGES, 'handle').mockClear();
  const { events } = follow('a/', 'beginning');
  await cluster.pass(WOKEN_MS);
  const partOf = (at: number) => [`reset ${at}`, ...(at === partition ? ['a/1'] : []), `complete ${at}`];
  expect(events).toEqual(Array.from({ length: PARTITIONS }, (_, at) => partOf(at)).flat());
  const queried = queries.mock.calls.flatMap(([, { positions }]) => positions.map((one) => one.partition));
  expect(new Set(queried)).toEqual(new Set([partition]));
});

it('it is woken only by writes of its partition key', async () => {
  const { cluster, write, follow } = await fiveNodes();
  const readers = cluster.ids.map((id) => follow('a/', 'now', id));
  await cluster.pass(WOKEN_MS);
  const queries = vi.spyOn(LIST_CHANGES, 'handle').mockClear();
  for (const key of ['a', ...ROOMS.map((room) => `${room}/1`)]) await write(key);
  await cluster.pass(WOKEN_MS);
  expect(queries.mock.calls.length).toBe(0);
  await write('a/sub/1');
  await cluster.pass(WOKEN_MS);
  for (const { events } of readers) expect(events).toEqual(['a/sub/1']);
});

it('it continues from a cursor of the whole bucket, and keeps the positions in other partitions', async () => {
  const { cluster, partition, write, follow } = await fiveNodes();
  const other = ROOMS.find((room) => cluster.node('n1').api.ringOf(bucket, room).partition !== partition);
  for (const key of ['a/1', `${other}/1`]) await write(key);
  const whole = follow(undefined, 'now');
  await cluster.pass(WOKEN_MS);
  const { cursor } = whole.step;
  for (const key of ['a/2', `${other}/2`]) await write(key);
  const narrow = follow('a/', cursor);
  await cluster.pass(WOKEN_MS);
  const wide = follow(undefined, narrow.step.cursor);
  await cluster.pass(WOKEN_MS);
  expect([narrow.events, wide.events]).toEqual([['a/2'], [`${other}/2`]]);
});
