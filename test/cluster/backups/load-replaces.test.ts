/** After `load`, each key has exactly the values of its line, unless all of those have expired. Real processes. */
import { expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { quorate } from '../../support/command-line.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

const PAST = { expires: '2020-01-01T00:00:00.000Z' };
const FUTURE = { expires: '2099-01-01T00:00:00.000Z' };
const set = (...add: readonly string[]) => ({ type: 'set', operation: { add } });
const counter = (increment: number) => ({ type: 'counter', operation: { increment } });
const map = (update: object) => ({ type: 'map', operation: { update } });

const PLAIN = {
  value: { value: 'a' },
  'expiring value': { value: 'b', meta: { by: 'ann' }, contentType: 'text/x', ...FUTURE },
  'empty value': { value: '' },
  'expired value': { value: 'c', ...PAST },
  'expired siblings': {
    siblings: [
      { value: 'd', ...PAST },
      { value: 'e', ...PAST },
    ],
  },
  'one expired sibling': { siblings: [{ value: 'f', ...PAST }, { value: 'g' }] },
};
const SIBLINGS = { siblings: { siblings: [{ value: 'h' }, { value: 'i' }] } };
const TYPED = {
  counter: counter(2),
  'counter of 0': counter(0),
  'expiring counter': { ...counter(2), ...FUTURE },
  'expired counter': { ...counter(3), ...PAST },
  set: set('a'),
  'expiring set': { ...set('a', 'b'), ...FUTURE },
  'expired set': { ...set('c'), ...PAST },
  map: map({ a: 1 }),
  'expiring map': { ...map({ a: { increment: 1 }, b: { add: ['x'] }, c: { assign: { d: 1 } } }), ...FUTURE },
  'map of other fields': map({ a: { increment: 0 }, c: { assign: {} } }),
};

async function bucketWith(conflict: string, valueBytes?: number) {
  const cluster = await sharedCluster();
  const bucket = `replaced-${conflict}${valueBytes ?? ''}`;
  const limit = valueBytes === undefined ? [] : ['--value-bytes', `${valueBytes}`];
  const url = ['--url', cluster.url('n1')];
  expect(await quorate(['bucket', bucket, '--conflict', conflict, ...limit, ...url])).toMatchObject({ code: 0 });
  const client = new QuorateClient([cluster.url('n2')]);
  const load = async (lines: readonly object[]) => {
    const input = lines.map((line) => JSON.stringify(line)).join('\n');
    const { code, stderr } = await quorate(['load', bucket, ...url], input);
    return { code, stderr };
  };
  const read = async (key: string) => {
    const found = await client.get(bucket, key);
    const versions = found.kind === 'siblings' ? found.siblings : found.kind === 'value' ? [found] : [];
    return versions.map((one) => JSON.stringify([one.text(), one.contentType, one.meta, one.expires])).sort();
  };
  return { load, read };
}

it.each([
  ['siblings', { ...PLAIN, ...SIBLINGS, ...TYPED }],
  ['lww', { ...PLAIN, ...TYPED }],
  ['refuse', PLAIN],
])(
  'gives an existing key what a new one gets, or keeps it if its line has expired, under `conflict: %s`',
  async (conflict, contents) => {
    const { load, read } = await bucketWith(conflict);
    const lines = Object.entries(contents);
    const pairs = lines.flatMap(([old, before]) =>
      lines.map(([name, after]) => ({ key: `${old} > ${name}`, old, name, before, after })),
    );
    const loaded = { code: 0, stderr: '' };
    expect(await load(lines.map(([key, line]) => ({ key, ...line })))).toEqual(loaded);
    expect(await load(pairs.map(({ key, before }) => ({ key, ...before })))).toEqual(loaded);
    expect(await load(pairs.map(({ key, after }) => ({ key, ...after })))).toEqual(loaded);
    for (const [name] of lines) if (name.startsWith('expired')) expect(await read(name), name).toEqual([]);
    for (const { key, old, name } of pairs)
      expect.soft(await read(key), key).toEqual(await read(name.startsWith('expired') ? old : name));
  },
);

it.each([
  ['lww', SIBLINGS.siblings],
  ['refuse', SIBLINGS.siblings],
])('reports siblings that a bucket with `conflict: %s` does not keep', async (conflict, line) => {
  const { load } = await bucketWith(conflict);
  const stderr = expect.stringContaining('line 1: only 1 of 2 siblings was stored');
  expect(await load([{ key: 'twins', ...line }])).toEqual({ code: 1, stderr });
});

it('keeps the old value if a linearizable bucket refuses a counter', async () => {
  const { load, read } = await bucketWith('refuse');
  await load([{ key: 'kept', value: 'old' }]);
  expect(await load([{ key: 'kept', ...TYPED.counter }])).toMatchObject({ code: 1 });
  expect(await read('kept')).toEqual([expect.stringContaining('old')]);
});

const LARGE_SET = set(...Array.from({ length: 100 }, (_, i) => `${i}`));

it.each([
  ['set', LARGE_SET],
  ['value', { value: 'x'.repeat(1000) }],
])('keeps the old value if the new %s is too large', async (kind, large) => {
  const { load, read } = await bucketWith('siblings', 500);
  const old = Object.entries({ ...PLAIN, ...SIBLINGS, ...TYPED }).map(([name, line]) => ({
    key: kind + name,
    ...line,
  }));
  const readAll = () => Promise.all(old.map(({ key }) => read(key)));
  expect(await load(old)).toEqual({ code: 0, stderr: '' });
  const before = await readAll();
  expect(await load(old.map(({ key }) => ({ key, ...large })))).toMatchObject({ code: 1 });
  expect(await readAll()).toEqual(before);
});

it('keeps all old values if it stops after many errors', async () => {
  const { load, read } = await bucketWith('siblings', 500);
  const keys = Array.from({ length: 300 }, (_, i) => `many-${i}`);
  await load(keys.map((key) => ({ key, ...TYPED.set })));
  const { stderr } = await load(keys.map((key) => ({ key, ...LARGE_SET })));
  expect(stderr).toContain('stopped after 100 errors');
  expect((await Promise.all(keys.map(read))).flat()).toHaveLength(keys.length);
});
