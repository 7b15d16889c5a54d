import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import type { KeyUse } from './node-order.ts';
import { type RingMap, RingRouter } from './ring-router.ts';

const urls = (...names: readonly string[]): string[] => names.map((name) => `http://${name}:8081`);

/** Nodes a to e, of which b, c and d own every key. */
const aRing = (values: Partial<RingMap> = {}): RingMap => ({
  epoch: 7,
  urls: urls('a', 'b', 'c', 'd', 'e'),
  ownersOf: () => urls('b', 'c', 'd'),
  ownersAt: () => urls('b', 'c', 'd'),
  isLocal: false,
  zoneOf: () => 'default',
  ...values,
});

const ordered: KeyUse = { bucket: 'b', key: 'k', prefersFirstOwner: true };
const read: KeyUse = { bucket: 'b', key: 'k' };

/**
 * A router of a and e that fetches `rings` one after another, and the nodes that it asked for them; a string is an
 * error.
 */
function aRouter({ ring, rings = [] }: { ring?: RingMap; rings?: readonly (RingMap | string)[] }) {
  const clock = new ManualClock();
  const asked: (readonly string[])[] = [];
  const fetchRing = async (from: readonly string[]): Promise<RingMap> => {
    const found = rings[asked.push(from) - 1] ?? 'unreachable';
    if (typeof found === 'string') throw new Error(found);
    return found;
  };
  const known = ring === undefined ? {} : { ring };
  return { clock, asked, router: new RingRouter(urls('a', 'e'), { clock, fetchRing, isReady, ...known }) };
}

const isReady = async (): Promise<boolean> => true;

/** Lets all pending promises settle. */
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('a router that knows the ring', () => {
  it('sends what prefers the first owner to the owners in their order, then to everybody else', () => {
    const { router } = aRouter({ ring: aRing() });
    for (let i = 0; i < 3; i++) expect(router.urlsFor(ordered)).toEqual(urls('b', 'c', 'd', 'a', 'e'));
  });

  it('spreads all else that is about a key over its owners', () => {
    const { router } = aRouter({ ring: aRing() });
    const orders = [1, 2, 3, 4].map(() => router.urlsFor(read));
    expect(orders.map(([first]) => first)).toEqual(urls('b', 'c', 'd', 'b'));
    for (const order of orders) expect(order.slice(3)).toEqual(urls('a', 'e'));
  });

  it('leaves what is about no key to the nodes that were named, and goes on to the members with a new key', () => {
    const { router } = aRouter({ ring: aRing({ urls: urls('b', 'c') }) });
    expect(router.urlsFor()).toEqual(urls('a', 'e'));
    expect(router.urlsFor({ bucket: 'b', prefersFirstOwner: true })).toEqual(urls('a', 'e', 'b', 'c'));
  });

  it('also asks nodes that were named and are no members', () => {
    const { router } = aRouter({ ring: aRing({ urls: urls('b', 'c', 'd') }) });
    expect(router.urlsFor(ordered)).toEqual(urls('b', 'c', 'd', 'a', 'e'));
  });
});

describe('where answers depend on the zone of the asked node', () => {
  /** The given URLs a and e, and b, are in Rome; c and d in Oslo. */
  const zones = new Map([...urls('a', 'b', 'e').map((url) => [url, 'rome'] as const), ['n9', 'rome']]);
  const places = { isLocal: true, zoneOf: (member: string) => zones.get(member) ?? 'oslo' };

  it('all requests for a key go to its owners in the zone of the first URL, then to other nodes there', () => {
    const { router } = aRouter({ ring: aRing({ ...places, ownersOf: () => urls('c', 'e', 'd', 'b') }) });
    const firsts = (use: KeyUse) => [1, 2, 3].map(() => router.urlsFor(use)[0]);
    expect(firsts(ordered)).toEqual(urls('e', 'e', 'e'));
    expect(firsts(read)).toEqual(urls('e', 'b', 'e'));
    expect(router.urlsFor(ordered)).toEqual(urls('e', 'b', 'a', 'c', 'd'));
    expect(router.nodeOf('b', 'k')).toBe(urls('e')[0]);
  });

  it('so do those for keys without an owner there, for listings and for feeds', () => {
    const ring = aRing({ ...places, ownersOf: () => urls('c', 'd'), ownersAt: () => urls('c', 'd') });
    const { router } = aRouter({ ring });
    const listing: KeyUse = { bucket: 'b', partition: 3 };
    for (const use of [ordered, read, listing]) expect(router.urlsFor(use)).toEqual(urls('a', 'e', 'b', 'c', 'd'));
    expect(router.urlsFor({ bucket: 'b' })).toEqual(urls('a', 'e', 'b', 'c', 'd'));
    expect(router.nodeOf('b', 'k')).toBe(urls('a')[0]);
  });

  it('a request can ask for that itself', () => {
    const { router } = aRouter({ ring: aRing({ ...places, isLocal: false }) });
    expect(router.urlsFor({ ...ordered, isLocal: true })).toEqual(urls('b', 'a', 'e', 'c', 'd'));
    expect(router.urlsFor(ordered)).toEqual(urls('b', 'c', 'd', 'a', 'e'));
  });

  it('a first URL that is no address of a member shows its zone by its first answer', () => {
    const [a = ''] = urls('a');
    const zoneOf = (member: string) => (member === a ? undefined : places.zoneOf(member));
    const { router } = aRouter({ ring: aRing({ isLocal: true, zoneOf }) });
    expect(router.urlsFor(read)[0]).toBe(a);
    router.served(a, { node: 'n9' });
    expect(router.urlsFor(read)).toEqual(urls('b', 'a', 'e', 'c', 'd'));
  });
});

describe('a node that failed', () => {
  it('is asked last until it is ready', async () => {
    const { router, clock } = aRouter({ ring: aRing() });
    const [b = ''] = urls('b');
    router.failed(b);
    expect(router.nodeOf('b', 'k')).toBe(urls('c')[0]);
    clock.advance(5000);
    expect(router.urlsFor(ordered)).toEqual(urls('c', 'd', 'a', 'e', 'b'));
    await settled();
    expect(router.urlsFor(ordered)[0]).toBe(b);
    expect(router.nodeOf('b', 'k')).toBe(b);
  });

  it('is asked in its turn when all have failed', () => {
    const { router } = aRouter({ ring: aRing() });
    for (const url of aRing().urls) router.failed(url);
    expect(router.urlsFor(ordered)).toEqual(urls('b', 'c', 'd', 'a', 'e'));
  });
});

describe('the ring', () => {
  it('is fetched at the first request, which does not wait for it', async () => {
    const { router, asked } = aRouter({ rings: [aRing()] });
    expect(router.urlsFor(ordered)).toEqual(urls('a', 'e'));
    expect(router.urlsFor(ordered)).toEqual(urls('a', 'e'));
    await settled();
    expect(router.urlsFor(ordered)[0]).toBe(urls('b')[0]);
    expect(asked).toEqual([urls('a', 'e')]);
  });

  it('is fetched again after an error, at most once a second', async () => {
    const { router, asked, clock } = aRouter({ rings: ['unreachable', aRing()] });
    for (let i = 0; i < 3; i++) {
      expect(router.urlsFor(read)).toEqual(urls('a', 'e'));
      await settled();
    }
    expect(asked).toHaveLength(1);
    clock.advance(1000);
    router.urlsFor(read);
    await settled();
    expect(router.urlsFor(ordered)).toHaveLength(5);
  });

  it('is fetched once when answers tell of a higher epoch, of a node that knows it', async () => {
    const moved = aRing({ epoch: 8, ownersOf: () => urls('e', 'a', 'b') });
    const { router, asked } = aRouter({ ring: aRing(), rings: [moved] });
    const [c = '', d = ''] = urls('c', 'd');
    for (const epoch of [undefined, 6, 7]) router.served(c, { epoch });
    expect(asked).toEqual([]);
    for (const url of [d, c, d]) router.served(url, { epoch: 8 });
    await settled();
    router.served(c, { epoch: 8 });
    expect(asked).toEqual([urls('d', 'a', 'b', 'c', 'e')]);
    expect(router.urlsFor(ordered)).toEqual(urls('e', 'a', 'b', 'c', 'd'));
  });

  it('is fetched again, a second later, when who was asked did not know the higher epoch either', async () => {
    const { router, asked, clock } = aRouter({ ring: aRing(), rings: [aRing(), aRing({ epoch: 8 })] });
    const [c = ''] = urls('c');
    for (let second = 0; second < 4; second++) {
      for (let i = 0; i < 3; i++) {
        router.served(c, { epoch: 8 });
        await settled();
      }
      clock.advance(1000);
    }
    expect(asked).toHaveLength(2);
  });
});

describe('the nodes that are named', () => {
  it.each([[[]], [['a/b']]])('cannot be %j', (named) => {
    expect(() => new RingRouter(named)).toThrow(expect.objectContaining({ code: 'bad-parameter' }));
  });
});
