import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { loadConfig, type ParsedConfig, parseConfig } from './load-config.ts';
import { shareOfLimits } from './processes.ts';
import { DEPENDENT_LIMITS, SHARED_LIMITS } from './settings.ts';

const parse = (nodes: readonly object[], more: object = {}): ParsedConfig =>
  parseConfig(JSON.stringify({ cluster: 'shop', insecure: true, nodes, ...more }), '/etc/shop');

function nodesOf(parsed: ParsedConfig) {
  if (parsed.kind === 'problems') throw new Error(parsed.problems.join('\n'));
  return parsed.config.nodes;
}

function problemsOf(parsed: ParsedConfig): readonly string[] {
  return parsed.kind === 'problems' ? parsed.problems : [];
}

const entries = fc
  .uniqueArray(fc.stringMatching(/^[a-z][a-z0-9-]{0,5}$/), { minLength: 1, maxLength: 6 })
  .chain((ids) =>
    fc.tuple(
      ...ids.map((id, index) =>
        fc.record({
          id: fc.constant(id),
          host: fc.constant(`10.0.0.${index + 1}`),
          processes: fc.integer({ min: 1, max: 16 }),
          http: fc.integer({ min: 20_000, max: 29_000 }),
          rpc: fc.integer({ min: 30_000, max: 39_000 }),
        }),
      ),
    ),
  );

describe('the processes of an entry', () => {
  it('are nodes that share only host and zone', () => {
    fc.assert(
      fc.property(entries, (listed) => {
        const nodes = nodesOf(parse(listed));
        expect(nodes).toHaveLength(listed.reduce((sum, { processes }) => sum + processes, 0));
        expect(new Set(nodes.map(({ id }) => id)).size).toBe(nodes.length);
        expect(new Set(nodes.map(({ data }) => data)).size).toBe(nodes.length);
        const ports = [
          ...nodes.flatMap(({ host, http, rpc }) => [`${host} ${http}`, `${host} ${rpc}`]),
          ...listed.flatMap(({ host, http, processes }) => (processes === 1 ? [] : [`${host} ${http}`])),
        ];
        expect(new Set(ports).size).toBe(ports.length);
      }),
      { numRuns: 30 },
    );
  });

  it('begin with the node that the entry was, whatever their number', () => {
    fc.assert(
      fc.property(entries, (listed) => {
        const alone = nodesOf(parse(listed.map((entry) => ({ ...entry, processes: 1 }))));
        const firsts = nodesOf(parse(listed)).slice(0, listed.length);
        const lasting = ({ id, host, rpc, data, zone, weight }: (typeof alone)[number]) =>
          ({ id, host, rpc, data, zone, weight }) as const;
        expect(firsts.map(lasting)).toEqual(alone.map(lasting));
      }),
      { numRuns: 30 },
    );
  });

  it('come in turns, so that those which found the cluster are on different machines', () => {
    const nodes = nodesOf(parse(['a', 'b', 'c'].map((id) => ({ id, host: id, processes: id === 'b' ? 1 : 3 }))));
    expect(nodes.map(({ id }) => id)).toEqual(['a', 'b', 'c', 'a.2', 'c.2', 'a.3', 'c.3']);
  });

  it('have the ports behind that of the entry, and folders beside its own', () => {
    const nodes = nodesOf(parse([{ id: 'a', host: 'a', processes: 2 }]));
    const group = { id: 'a', http: 8081, processes: 2 };
    expect(nodes).toMatchObject([
      { id: 'a', http: 8082, rpc: 9081, data: '/etc/shop/data/a', group },
      { id: 'a.2', http: 8083, rpc: 9082, data: '/etc/shop/data/a.2', group },
    ]);
  });

  it('leave an entry with one process as it was', () => {
    const [node] = nodesOf(parse([{ id: 'a', host: 'a', processes: 1 }]));
    expect(node).toEqual(nodesOf(parse([{ id: 'a', host: 'a' }]))[0]);
    expect(node).toMatchObject({ http: 8081 });
    expect(node).not.toHaveProperty('group');
  });

  it('do not change how many copies a new cluster has: one on a single machine', () => {
    const owners = (count: number): unknown => {
      const listed = Array.from({ length: count }, (_, index) => ({
        id: `n${index}`,
        host: `h${index}`,
        processes: 4,
      }));
      const parsed = parse(listed);
      return parsed.kind === 'config' && parsed.config.replication.n;
    };
    expect([owners(1), owners(3)]).toEqual([1, 3]);
  });

  it('can be named by the environment of the node that runs here', () => {
    const environment = {
      QUORATE_CLUSTER: 'shop',
      QUORATE_ID: 'n1',
      QUORATE_HOST: 'localhost',
      QUORATE_PROCESSES: '2',
    };
    const { nodes } = loadConfig(undefined, '/etc/shop', environment);
    expect(nodes.map(({ id }) => id)).toEqual(['n1', 'n1.2']);
  });
});

describe('an entry whose processes have no room', () => {
  it.each([
    [
      'beside another entry of the machine',
      [
        { id: 'a', host: 'h', processes: 4 },
        { id: 'b', host: 'h', http: 8085, rpc: 9085 },
      ],
      "nodes[1].http: port 8085 on h is nodes[0]'s already (the 4 processes of nodes[0] use the ports 8081..8085 and 9081..9084)",
    ],
    [
      'between its own ports',
      [{ id: 'a', host: 'h', processes: 4, http: 9078 }],
      "nodes[0].rpc: port 9081 is nodes[0].http's already (the 4 processes of nodes[0] use the ports 9078..9082 and 9081..9084)",
    ],
    [
      'below the last port',
      [{ id: 'a', host: 'h', processes: 4, http: 65_534 }],
      'nodes[0].http: there is no port 65538 (the 4 processes of nodes[0] use the ports 65534..65538 and 9081..9084)',
    ],
    [
      'for a port that browsers use',
      [{ id: 'a', host: 'h', processes: 4, http: 5998 }],
      'nodes[0].http: fetch and web browsers refuse to connect to port 6000: choose another (the 4 processes of nodes[0] use the ports 5998..6002 and 9081..9084)',
    ],
    [
      'for their names',
      [
        { id: 'a', host: 'g', processes: 4 },
        { id: 'a.3', host: 'h' },
      ],
      "nodes[1].id: a.3 is nodes[0]'s already",
    ],
    [
      'in a name',
      [{ id: 'a'.repeat(63), host: 'h', processes: 2 }],
      `nodes[0].id: too long for the name of its last process, ${'a'.repeat(63)}.2`,
    ],
    [
      'in the cluster',
      Array.from({ length: 5 }, (_, index) => ({ id: `n${index}`, host: `h${index}`, processes: 64 })),
      'nodes: expected at most 256 nodes, not 320: each of the `processes` is one',
    ],
    ['in their number', [{ id: 'a', host: 'h', processes: 0 }], 'nodes[0].processes: expected a whole number 1..64'],
  ])('%s is refused', (_, nodes, problem) => {
    expect(problemsOf(parse(nodes))).toEqual([problem]);
  });
});

describe('limits on memory', () => {
  const limits = (more: object = {}) => {
    const parsed = parse([{ id: 'a', host: 'a' }], { limits: more });
    if (parsed.kind === 'problems') throw new Error(parsed.problems.join('\n'));
    return parsed.config.limits;
  };

  it('are shared out; all others hold for each process', () => {
    const all = limits({ memtableBytes: '1GiB', bodyBytes: '1GiB' });
    const share = shareOfLimits(all, 4);
    expect(share).toMatchObject({ memtableBytes: 256 * 2 ** 20, bodyBytes: 256 * 2 ** 20, hintBytes: 64 * 2 ** 20 });
    const { valueBytes, objectBytes, requests, siblings, diskFreeBytes } = all;
    expect(share).toMatchObject({ valueBytes, objectBytes, requests, siblings, diskFreeBytes });
  });

  it('leave each process room for what a single one takes', () => {
    const size = fc.integer({ min: 1, max: 64 });
    fc.assert(
      fc.property(size, size, (value, processes) => {
        const all = limits({ valueBytes: `${value}MiB` });
        const share = shareOfLimits(all, processes);
        for (const [smaller, larger] of DEPENDENT_LIMITS) expect(share[larger]).toBeGreaterThanOrEqual(share[smaller]);
        for (const name of SHARED_LIMITS) expect(share[name]).toBeLessThanOrEqual(all[name]);
      }),
    );
  });
});
