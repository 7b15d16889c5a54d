import { beforeEach, describe, expect, it } from 'vitest';
import { HOLD_MS_MAX } from '../../../src/core/hedging/peer-lateness.ts';
import type { WriteRequest, WriteResult } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const KEY = 'k';
/** Time within which all nodes know that a disk hangs. */
const KNOWN_MS = 1500;
let cluster: InProcessCluster;
let owners: readonly string[];
let fallbacks: readonly string[];
/** Nodes to which writes were forwarded. */
let forwards: string[];
const owner = (index: number): string => owners[index] ?? '';
const fallback = (index: number): string => fallbacks[index] ?? '';
const api = (node: string) => cluster.node(node).api;
const write = (node: string, more: Partial<WriteRequest> = {}, value = 'v'): Promise<WriteResult> =>
  cluster.settle(api(node).keys.write(put(KEY, value, more)));
const counted = ({ quorum }: WriteResult) => [quorum.owners, quorum.fallbacks];
const seenAs = (node: string, other: string) =>
  api(node)
    .cluster()
    .members.find(({ id }) => id === other)?.seenAs;

async function startWith(n: number): Promise<void> {
  cluster = new InProcessCluster({ nodes: 5, n, zones: 1, sloppy: true });
  await cluster.start();
  const { preferenceList } = api('n1').ringOf('b', KEY);
  owners = preferenceList.slice(0, n);
  fallbacks = preferenceList.slice(n);
  forwards = [];
  cluster.loses = (_, to, message) => {
    if (requestMethod(message) === METHOD.store) forwards.push(to);
    return false;
  };
}

/** Makes the disks hang while a write is pending: nothing becomes durable from now on. */
async function hang(...nodes: readonly string[]): Promise<void> {
  for (const node of nodes) {
    cluster.disk(node).hold();
    const store = cluster.store(node);
    store.durable(store.applyMeta([{ key: 'test', value: new Uint8Array(1) }]), 'flush').catch(() => {});
  }
  await cluster.pass(KNOWN_MS);
  forwards = [];
}

describe('while the disk of an owner hangs', () => {
  beforeEach(() => startWith(3));

  it('the other nodes suspect it, and report that, until the disk recovers', async () => {
    await hang(owner(0));
    expect([owner(1), fallback(0)].map((node) => seenAs(node, owner(0)))).toEqual(['suspect', 'suspect']);
    cluster.disk(owner(0)).release();
    await cluster.pass(300);
    expect(seenAs(owner(1), owner(0))).toBe('up');
    await write(fallback(0));
    expect(forwards).toEqual([owner(0)]);
  });

  it('the next owner coordinates blind writes, which can return the resulting values', async () => {
    await hang(owner(0));
    for (const node of [fallback(0), owner(1), owner(0)])
      expect((await write(node, { returnValue: true, timeoutMs: 100 }, node)).siblings).toHaveLength(1);
    expect(forwards).toEqual([owner(1), owner(1)]);
  });

  it('the next owner also coordinates writes with a context that the stalled owner receives', async () => {
    await hang(owner(0));
    const { context } = await write(owner(1));
    await write(owner(0), { context, returnValue: true, timeoutMs: 100 });
    expect(forwards).toEqual([owner(1)]);
  });

  it('a fallback keeps sloppy writes for it', async () => {
    await hang(owner(0));
    expect(counted(await write(owner(1), { w: 'all', timeoutMs: 100 }))).toEqual([2, 1]);
  });

  it('it still counts for strict writes and for pw if it replies in time', async () => {
    for (const more of [
      { w: 'all', sloppy: false },
      { w: 3, pw: 3 },
    ] as const) {
      await hang(owner(0));
      const written = api(owner(1)).keys.write(put(KEY, 'v', { ...more, timeoutMs: 5000 }));
      await cluster.pass(1000);
      cluster.disk(owner(0)).release();
      expect(counted(await cluster.settle(written))).toEqual([3, 0]);
    }
  });

  it('reads ask it after the other owners, but before fallbacks', async () => {
    await write(owner(1), { w: 'all' });
    await hang(owner(0));
    const asked = async (r: number) => {
      const { explanation } = await cluster.settle(
        api(owner(1)).keys.get(get(KEY, { r, explain: true, timeoutMs: 100 })),
      );
      return explanation?.replicas.map(({ node }) => node);
    };
    expect(await asked(2)).toEqual([owner(1), owner(2)]);
    expect(await asked(3)).toEqual([owner(1), owner(2), owner(0)]);
  });

  it('it is still asked to coordinate if no other node can', async () => {
    await hang(...owners);
    const written = api(fallback(0)).keys.write(put(KEY, 'v', { sloppy: false, timeoutMs: 5000 }));
    await cluster.pass(1000);
    for (const node of owners) cluster.disk(node).release();
    expect((await cluster.settle(written)).quorum.owners).toBeGreaterThanOrEqual(2);
  });
});

describe('a node whose disk hangs', () => {
  it('has its writes kept by a fallback if it is the only owner', async () => {
    await startWith(1);
    await hang(owner(0));
    for (const node of [owner(0), fallback(0)])
      expect(counted(await write(node, { timeoutMs: 100 }, node))).toEqual([0, 1]);
  });

  it('acts as a fallback only if no other node can', async () => {
    await startWith(3);
    await cluster.crash(owner(0));
    await cluster.pass(1);
    const keeper = () => fallbacks.find((node) => cluster.node(node).hints.totals().length > 0) ?? '';
    await write(owner(1), { w: 'all' });
    await hang(keeper());
    expect(counted(await write(owner(1), { w: 'all', timeoutMs: 100 }))).toEqual([2, 1]);
  });
});

describe('if an owner sends heartbeats but does not reply to calls', () => {
  beforeEach(async () => {
    await startWith(3);
    const { loses } = cluster;
    cluster.loses = (from, to, message) =>
      loses(from, to, message) || (to === owner(0) && requestMethod(message) === METHOD.store);
  });

  it('once a put has timed out, the next ones go straight to other owners', async () => {
    await expect(write(fallback(0), { timeoutMs: 1500 })).rejects.toMatchObject({ details: { outcome: 'unknown' } });
    await cluster.pass(1500);
    expect(seenAs(fallback(0), owner(0))).toBe('suspect');
    for (let i = 0; i < 3; i++) await write(fallback(0), { timeoutMs: 100 });
    expect(forwards).toEqual([owner(0), owner(1), owner(1), owner(1)]);
    expect(valuesOf(await cluster.settle(api(owner(0)).keys.get(get(KEY))))).toEqual(['v']);
  });

  it('requests with short timeouts do not make it suspect', async () => {
    for (let i = 0; i < 3; i++) await expect(write(fallback(0), { timeoutMs: 500 })).rejects.toThrow('in time');
    await cluster.pass(500);
    expect(seenAs(fallback(0), owner(0))).toBe('up');
  });
});

describe('while an owner is flapping', () => {
  it('reads ask the other owners first, until it is stable again', async () => {
    await startWith(3);
    const asked = async (): Promise<readonly string[]> => {
      const { explanation } = await cluster.settle(api(owner(0)).keys.get(get(KEY, { r: 2, explain: true })));
      return explanation?.replicas.map(({ node }) => node) ?? [];
    };
    expect(await asked()).toEqual([owner(0), owner(1)]);
    for (let i = 0; i < 3; i++) {
      cluster.cut(owner(0), owner(1));
      await cluster.pass(100);
      cluster.mend(owner(0), owner(1));
      await cluster.pass(600);
    }
    expect(await asked()).toEqual([owner(0), owner(2)]);
    await cluster.pass(2 * HOLD_MS_MAX);
    expect(await asked()).toEqual([owner(0), owner(1)]);
  });
});
