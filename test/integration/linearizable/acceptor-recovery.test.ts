import { beforeAll, expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

const inNames = { bucket: 'names' };
const cluster = new InProcessCluster({ partitions: 2 });
const api = (node: string) => cluster.node(node).api;
const read = async (key: string, node: string) => valuesOf(await cluster.settle(api(node).keys.get(get(key, inNames))));

beforeAll(async () => {
  await cluster.start();
  await cluster.settle(api('n2').putBucket('names', { conflict: 'refuse' }, 2000));
  await cluster.pass(50);
  await cluster.settle(api('n1').keys.write(put('there', 'value', inNames)));
});

async function loseData(node: string): Promise<void> {
  await cluster.stop(node);
  cluster.wipe(node);
  await cluster.start([node]);
  await cluster.until(() => cluster.node(node).membership.servingState.mayCoordinate, `${node} to be whole`);
  // It must vote in the metadata group again before the next one is lost.
  await cluster.pass(5000);
}

it('ends what nodes that have lost their data may have promised, so that absent keys are deleted without a ballot', async () => {
  await loseData('n1');
  await loseData('n2');
  const ballots: (number | undefined)[] = [];
  cluster.loses = (_from, _to, message) => {
    if (requestMethod(message) === METHOD.accept) ballots.push(METHOD.accept);
    return false;
  };
  await cluster.settle(api('n1').keys.write(remove('absent', inNames)));
  expect(ballots).not.toEqual([]);
  await cluster.pass(60_000);
  ballots.length = 0;
  for (const node of cluster.ids) await cluster.settle(api(node).keys.write(remove('another', inNames)));
  expect(ballots).toEqual([]);
  expect(await read('there', 'n2')).toEqual(['value']);
});
