/** What Quorate is asked over HTTP, and how its responses are understood. */
import { describe, expect, it } from 'vitest';
import { quorate } from './quorate.ts';
import { type HttpAnswer, type HttpDialect, newValue, type Store, type Way } from './store.ts';

const value = newValue(Buffer.from('bar'));

const answer = (status: number, body = '', head = ''): HttpAnswer => ({
  status,
  head: `HTTP/1.1 ${status} X\r\n${head}`,
  body: Buffer.from(body),
});

function dialectOf({ dialect }: Store): HttpDialect {
  if (dialect === undefined) throw new Error('no dialect');
  return dialect;
}

function wayOf(ways: readonly Way[], label: string): Way {
  const way = ways.find((one) => one.label === label);
  if (way === undefined) throw new Error(`no way ${label}`);
  return way;
}

describe('quorate', () => {
  const store = quorate(3);
  const dialect = dialectOf(store);
  const r2 = wayOf(store.reads, 'GET r=2');
  const w2 = wayOf(store.writes, 'PUT w=2');

  it('has every r and w, and knows its majority', () => {
    expect(store.reads.map(({ label, strength }) => `${label} ${strength}`)).toEqual([
      'GET r=3 other',
      'GET r=2 quorum',
      'GET r=1 one',
    ]);
    expect(store.writes.map(({ replicas }) => replicas)).toEqual([3, 2, 1]);
    expect(quorate(5).writes.find(({ strength }) => strength === 'quorum')?.label).toBe('PUT w=3');
  });

  it('is asked with the quorum in the query', () => {
    expect(dialect.read('foo', r2)).toEqual({ method: 'GET', path: '/v1/kv/bench/foo?r=2' });
    expect(dialect.write('foo', value, w2)).toEqual({ method: 'PUT', path: '/v1/kv/bench/foo?w=2', body: value.bytes });
  });

  it('gets the context of the read with the write', () => {
    const seen = answer(200, 'bar', 'Quorate-Node: n1\r\nCausal-Context: abc_-=\r\nX: y');
    const written = dialect.writeAfter('foo', value, w2, seen);
    expect(written).toEqual({ ...dialect.write('foo', value, w2), headers: { 'Causal-Context': 'abc_-=' } });
  });

  it('has succeeded with a value, siblings or an acknowledgement', () => {
    expect([200, 204, 300].map((status) => dialect.failureOf('read', answer(status)))).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    expect([404, 503, 504].map((status) => dialect.failureOf('read', answer(status)))).toEqual(['404', '503', '504']);
  });
});
