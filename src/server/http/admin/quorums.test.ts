import { afterAll, beforeAll, expect, it } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';

let http: TestServer;
beforeAll(async () => {
  http = await startHttp();
});
afterAll(() => http.server.close());

const ask = async (query: string) => (await http.request('GET', `/v1/cluster/quorums${query}`)).json();

it.each([
  ['', {}],
  ['?stale=0.001&after=10ms', { stale: 0.001, afterMs: 10 }],
  [
    '?stale=0&after=1.5s&reads=0.5ms&writes=20ms&survives=1',
    { stale: 0, afterMs: 1500, readsMs: 0.5, writesMs: 20, survives: 1 },
  ],
])('the aim in %j is read', async (query, aim) => {
  expect(await ask(query)).toMatchObject({ aim });
});

it.each([
  ['stale=2', 'stale'],
  ['stale=0.1%25', 'stale'],
  ['stale=-1', 'stale'],
  ['stale=', 'stale'],
  ['stale=0.1&after=10', 'after'],
  ['stale=0.1&after=61s', 'after'],
  ['after=10ms', 'after'],
  ['reads=fast', 'reads'],
  ['writes=1e3ms', 'writes'],
  ['survives=17', 'survives'],
  ['r=1', 'r'],
])('%s is refused, naming the field', async (query, field) => {
  expect(await ask(`?${query}`)).toMatchObject({ status: 400, code: 'bad-parameter', field });
});
