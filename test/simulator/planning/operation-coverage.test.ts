import { expect, it, onTestFinished } from 'vitest';
import { startHttp } from '../../support/http-server.ts';
import { Description } from '../../support/openapi.ts';
import { ROUTES } from './operation-coverage.ts';

it('the simulator draws every route that may change something, or says why not', async () => {
  const http = await startHttp();
  onTestFinished(() => http.server.close());
  const { operations } = new Description((await http.request('GET', '/v1/openapi.json')).text);
  const changing = operations.filter(({ method }) => method !== 'GET').map(({ operationId }) => operationId);
  expect(Object.keys(ROUTES).toSorted()).toEqual(changing.toSorted());
});
