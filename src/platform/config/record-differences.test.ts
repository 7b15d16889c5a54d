import { describe, expect, it } from 'vitest';
import { createCommand, History, n1 } from '../../../test/support/cluster-states.ts';
import { parseConfig } from './load-config.ts';
import { recordDifferences } from './record-differences.ts';

const NODES = [1, 2, 3].map((number) => ({
  ...{ id: `n${number}`, zone: `z${number}`, host: 'localhost' },
  ...{ http: 8080 + number, rpc: 9080 + number, data: `n${number}` },
}));
const [FIRST = {}, SECOND = {}] = NODES;

/** The differences from a cluster that was created with n1..n3, n = 3 and quorums. */
function differences(changes: object = {}): readonly string[] {
  const parsed = parseConfig(JSON.stringify({ cluster: 'test', nodes: NODES, ...changes }), '/');
  if (parsed.kind === 'problems') throw new Error(parsed.problems.join('\n'));
  return recordDifferences(parsed.config, n1, new History(createCommand()).present);
}

describe('what cluster.yaml says beside the cluster’s record', () => {
  it('is nothing where they agree, or where the file says nothing', () => {
    expect(differences()).toEqual([]);
    expect(differences({ nodes: [FIRST], join: ['localhost:9082'] })).toEqual([]);
    const { zone: _, ...withoutZone } = { zone: '', ...FIRST };
    expect(differences({ nodes: [withoutZone], join: ['localhost:9082'] })).toEqual([]);
  });

  it('has both values of a setting, and what changes it', () => {
    expect(differences({ replication: { n: 2, r: 1 }, durability: 'os' })).toEqual([
      'replication.n is 3 in this cluster, not 2 as the configuration says: to change it, run `quorate replication --n 2`',
      'replication.r is quorum in this cluster, not 1 as the configuration says: to change it, PUT {"r":1} to /v1/cluster/settings',
      'durability is flush in this cluster, not os as the configuration says: to change it, PUT {"durability":"os"} to /v1/cluster/settings',
    ]);
  });

  it('counts a cluster without the setting sloppy as strict', () => {
    expect(differences({ replication: { sloppy: false } })).toEqual([]);
    expect(differences({ replication: { sloppy: true } })).toEqual([
      expect.stringMatching(/^replication.sloppy is false in this cluster, .*"sloppy":true/),
    ]);
  });

  it('has the zone and the weight of the node itself', () => {
    expect(differences({ nodes: [{ ...FIRST, zone: 'b', weight: 2 }, { ...SECOND, zone: 'c' }, NODES[2]] })).toEqual([
      "n1's zone is z1 in this cluster, not b as the configuration says: to change it, run `quorate zone n1 b`",
      "n1's weight is 1 in this cluster, not 2 as the configuration says: to change it, run `quorate weight n1 2`",
    ]);
  });

  it('is nothing about a list of nodes that is older than the record', () => {
    expect(differences({ nodes: [FIRST, { ...SECOND, rpc: 7 }, { ...NODES[2], id: 'n4' }] })).toEqual([]);
  });
});
