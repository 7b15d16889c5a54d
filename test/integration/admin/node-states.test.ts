import { expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put } from '../../support/requests.ts';

const UNKNOWN_METHOD = 255;

it('every member says how it is, or why it does not', async () => {
  const cluster = new InProcessCluster({ nodes: 5, n: 3 });
  await cluster.start();
  const { api } = cluster.node('n1');
  await cluster.settle(api.keys.write(put('k', 'v', { w: 'all' })));
  await cluster.settle(api.keys.get(get('k')));
  await cluster.crash('n3');
  cluster.pause('n4');
  cluster.loses = (_, to, message) => {
    // Makes n5 refuse the request. Only the remaining time follows the method.
    if (to === 'n5' && requestMethod(message) === METHOD.state)
      message[message.lastIndexOf(METHOD.state)] = UNKNOWN_METHOD;
    return false;
  };
  const { nodes } = await cluster.settle(api.nodes());
  const well = {
    retention: { keys: 0, bytes: 0, members: expect.any(Array) },
    ...{ requestsPerS: 0, cpu: null, memoryBytes: null, hints: 0, catchingUp: 0, version: 'unknown' },
    ...{ diskBytes: 2 ** 30, diskFreeBytes: expect.any(Number), uptimeS: expect.any(Number) },
    ...{ objects: expect.any(Number), dataBytes: expect.any(Number), divergentPartitions: expect.any(Number) },
  };
  expect(nodes).toEqual([
    { node: 'n1', ...well },
    { node: 'n2', ...well },
    { node: 'n3', failed: 'unreachable' },
    { node: 'n4', failed: 'no response within a second' },
    { node: 'n5', failed: `method ${UNKNOWN_METHOD} is unknown` },
  ]);
  const objects = nodes.map((node) => ('objects' in node ? node.objects : 0));
  expect(objects.reduce((sum, one) => sum + one, 0)).toBeGreaterThan(0);
});
