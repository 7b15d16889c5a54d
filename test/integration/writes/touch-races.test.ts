import fc from 'fast-check';
import { expect, it } from 'vitest';
import { UNLIMITED } from '../../../src/core/cluster/bucket-properties.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { errorOf, put, remove, valuesOf } from '../../support/requests.ts';
import { runs } from '../../support/times.ts';
import { startWithBucket, touch } from '../../support/touches.ts';

const NODES = ['n1', 'n2', 'n3', 'n4'];
const STRICT = { sloppy: false, timeoutMs: 500 };
const HOUR_MS = 3_600_000;

const RIVALS = ['none', 'delete', 'delete what was read', 'put', 'replace what was read', 'expiry'] as const;

const anyStart = fc.record({ node: fc.constantFrom(...NODES), afterMs: fc.nat(6) });
/** Touches of one session from several nodes, and one other event among them. */
const anyRace = fc.record({
  touches: fc.array(fc.tuple(anyStart, fc.constantFrom(HOUR_MS, 2 * HOUR_MS, UNLIMITED)), {
    minLength: 3,
    maxLength: 8,
  }),
  rivalStart: anyStart,
  /** It gets and sends nothing during the race. */
  isolated: fc.constantFrom(undefined, ...NODES),
  /** One in this many messages is lost. */
  lossPeriod: fc.constantFrom(Number.POSITIVE_INFINITY, 7, 13),
});

type Race = (typeof anyRace extends fc.Arbitrary<infer One> ? One : never) & {
  readonly rival: (typeof RIVALS)[number];
};
type World = Awaited<ReturnType<typeof startWithBucket>>;

function rivalOf({ rival }: Race, key: string, context: string | undefined): WriteRequest | undefined {
  if (rival === 'none' || rival === 'expiry') return undefined;
  const more = { ...STRICT, context: rival.endsWith('was read') ? context : undefined };
  return rival.startsWith('delete') ? remove(key, more) : put(key, 'new', more);
}

/** Returns the values that the key must end with. Undefined if the outcome of the rival is unknown. */
async function run({ cluster, api, write, read }: World, key: string, race: Race): Promise<string[] | undefined> {
  const { touches, rivalStart, isolated, lossPeriod } = race;
  await write(put(key, 'old', { ttlMs: race.rival === 'expiry' ? 200 : HOUR_MS, w: 'all' }));
  const rival = rivalOf(race, key, (await read(key)).context || undefined);
  if (race.rival === 'expiry') await cluster.pass(200);
  let messages = 0;
  cluster.loses = (from, to) => from === isolated || to === isolated || ++messages % lossPeriod === 0;
  const isAcknowledged = async ({ node, afterMs }: Race['rivalStart'], request: WriteRequest): Promise<boolean> => {
    await new Promise<void>((resolve) => cluster.clock.after(afterMs, resolve));
    const outcome = await api(node)
      .keys.write(request)
      .catch((error: unknown) => error);
    if (outcome instanceof Error && !(outcome instanceof StoreError)) throw outcome;
    return !(outcome instanceof Error);
  };
  const [hasRivalWon, ...touched] = await cluster.settle(
    Promise.all([
      rival && isAcknowledged(rivalStart, rival),
      ...touches.map(([start, ttlMs]) => isAcknowledged(start, touch(key, ttlMs, STRICT))),
    ]),
  );
  cluster.loses = () => false;
  await cluster.pass(300);
  if (race.rival === 'expiry') {
    expect(touched).not.toContain(true);
    return [];
  }
  if (rival === undefined) return ['old'];
  if (!hasRivalWon) return undefined;
  return rival.change.kind === 'delete' ? [] : ['new'];
}

it.each(['siblings', 'lww', 'refuse'] as const)(
  'touches undo no put, delete or expiry, and leave one value that all owners agree on (conflict: %s)',
  async (conflict) => {
    const world = await startWithBucket({ conflict }, { nodes: NODES.length });
    const { cluster, api, read, write } = world;
    const expected = new Map<string, string[] | undefined>();
    for (const [index, race] of fc.sample(anyRace, { seed: 1, numRuns: RIVALS.length * runs(24) }).entries()) {
      const key = `k${index}`;
      const values = await run(world, key, { ...race, rival: RIVALS[index % RIVALS.length] ?? 'none' });
      expected.set(key, values);
      if (values !== undefined) expect(valuesOf(await read(key, 'n1', { sloppy: false })), key).toEqual(values);
    }
    await cluster.pass(10_000);
    for (const [key, values] of expected) {
      const copies = [];
      for (const owner of api('n1').ringOf('b', key).owners) copies.push(await read(key, owner, { r: 1 }));
      const [first, ...others] = copies.map(({ siblings }) => siblings);
      expect(others, key).toEqual([first, first]);
      expect(first?.length, key).toBeLessThanOrEqual(1);
      if (values !== undefined) expect(valuesOf({ siblings: first ?? [] }), key).toEqual(values);
      if (values?.length === 0) expect(await errorOf(write(touch(key, HOUR_MS)))).toMatchObject({ code: 'not-found' });
    }
    expect([...expected.values()]).toEqual(expect.arrayContaining([['old'], ['new'], []]));
    expect(cluster.log.filter((line) => line.includes('differs from another owner'))).toEqual([]);
  },
);

it.each(['siblings', 'lww'] as const)(
  'concurrent touches all succeed, and the key does not grow (%s)',
  async (conflict) => {
    const { cluster, api, write, records } = await startWithBucket({ conflict }, { nodes: NODES.length });
    await write(put('session', 'v', { ttlMs: HOUR_MS, w: 'all' }));
    const sizeAfter = async (count: number): Promise<number> => {
      const nodes = Array.from({ length: count }, (_, index) => NODES[index % NODES.length] ?? '');
      await cluster.settle(Promise.all(nodes.map((node) => api(node).keys.write(touch('session', HOUR_MS)))));
      await cluster.pass(3000);
      return Math.max(...records('session').map((record) => record?.length ?? 0));
    };
    expect(await sizeAfter(1)).toBe(await sizeAfter(100));
  },
);
