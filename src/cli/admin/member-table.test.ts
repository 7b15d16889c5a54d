import { expect, it } from 'vitest';
import type { ClusterView } from '../../admin/api.ts';
import { nodeId } from '../../core/ids.ts';
import { memberTable } from './member-table.ts';

type Member = ClusterView['members'][number];

const processes = (id: string, count: number, more: Partial<Member> = {}): readonly Member[] =>
  Array.from({ length: count }, (_, index) => ({
    ...{ id: nodeId(index === 0 ? id : `${id}.${index + 1}`), number: index + 1, zone: 'default', weight: 1 },
    ...{ host: `${id}.example`, http: 8082 + index, rpc: 9081 + index, state: 'active', seenAs: 'up' },
    machine: `${id}.example`,
    ...more,
  }));

it('has a row for each machine, and for its processes that are in another state', () => {
  const [first, second, third, ...others] = processes('b', 8);
  const down = [second, third].flatMap((one) => (one === undefined ? [] : [{ ...one, seenAs: 'down' as const }]));
  const members = [...processes('a', 8), ...(first ? [first] : []), ...down, ...others, ...processes('c', 1)];
  expect(memberTable(members)).toBe(
    [
      'ID   PROCESSES  NUMBER  ZONE     WEIGHT  HOST       HTTP       RPC        STATE   SEEN AS',
      'a    8          1       default  1       a.example  8082-8089  9081-9088  active  up',
      'b    6          1       default  1       b.example  8082-8089  9081-9088  active  up',
      'b.2  2          2       default  1       b.example  8083-8084  9082-9083  active  down',
      'c    1          1       default  1       c.example  8082       9081       active  up',
      '',
    ].join('\n'),
  );
});

it('says nothing of processes where each entry has one', () => {
  expect(memberTable(processes('c', 1))).toBe(
    [
      'ID  NUMBER  ZONE     WEIGHT  HOST       HTTP  RPC   STATE   SEEN AS',
      'c   1       default  1       c.example  8082  9081  active  up',
      '',
    ].join('\n'),
  );
});
