/** Clients change one large set or map through all owners, whose messages overtake each other. */
import { describe, expect, it } from 'vitest';
import type { Step } from '../../../src/core/crdt/operation.ts';
import { add, increment } from '../../support/crdts.ts';
import { InProcessCluster, randomOf } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, valuesOf } from '../../support/requests.ts';
import { delayLinks } from '../../support/slow-links.ts';

const MEMBERS = 3000;
const CLIENTS = 6;
const TURNS = 100;
const BYTES_PER_OPERATION_MAX = 5000;
/** Around a cut link, a map's operations take 3 to 6 kB on average, depending on the order of messages. */
const BYTES_WITH_CUT_MAX = 8000;

const member = (type: 'set' | 'map', name: string): Step => add(name, type === 'set' ? '' : 'members');

async function start(type: 'set' | 'map', nodes: number) {
  const cluster = new InProcessCluster({ nodes, partitions: 1, zones: nodes, remembersWrites: true });
  await cluster.start();
  const [a = '', b = '', c = '', ...others] = cluster.node('n1').api.ringOf('b', 'k').preferenceList;
  const write = (node: string, steps: readonly Step[]) =>
    cluster.node(node).api.keys.write(put('k', '', { change: { kind: 'operate', operation: { type, steps } } }));
  await cluster.settle(
    write(
      a,
      Array.from({ length: MEMBERS }, (_, i) => member(type, `visitor-${i}`)),
    ),
  );
  await cluster.pass(4000);

  const random = randomOf('links');
  const links = { bytes: 0, stalledUntilMs: 0 };
  delayLinks(cluster, (from, to, message) => {
    links.bytes += message.length;
    const stalledMs = from === a && to === c ? links.stalledUntilMs - cluster.clock.monotonicMs() : 0;
    return Math.max(stalledMs, 10 * random.next() ** 3);
  });
  return { cluster, a, b, c, others, write, links, coordinators: [a, b, c] };
}

type Started = Awaited<ReturnType<typeof start>>;

/** Each runs beside the clients. */
const FAULTS: Record<string, (started: Started) => Promise<void>> = {
  'no fault': async () => {},
  async 'a link that stalls'({ cluster, links }) {
    links.stalledUntilMs = cluster.clock.monotonicMs() + 3000;
  },
  async 'a link that is cut'({ cluster, a, c }) {
    cluster.cut(a, c);
    await cluster.pass(3000);
    cluster.mend(a, c);
  },
  async 'an owner that pauses'({ cluster, c, coordinators }) {
    coordinators.pop();
    await cluster.pass(200);
    cluster.pause(c);
    await cluster.pass(2500);
    cluster.resume(c);
    coordinators.push(c);
  },
  async 'nodes that are down, and return'({ cluster, c, others, coordinators }) {
    const down = [c, ...others.slice(1)];
    coordinators.pop();
    await cluster.pass(200);
    for (const id of down) await cluster.crash(id);
    await cluster.pass(2500);
    await cluster.start(down);
    coordinators.push(c);
  },
};

describe.each([
  ['set', 3],
  ['map', 5],
] as const)('an operation on a %s on %i nodes sends only its changes, and is applied once', (type, nodes) => {
  it.each(Object.entries(FAULTS))('with %s', async (name, fault) => {
    const started = await start(type, nodes);
    const { cluster, write, links, coordinators } = started;
    const clients = Array.from({ length: CLIENTS }, async (_, client) => {
      for (let turn = 0; turn < TURNS; turn++) {
        const steps = [member(type, `new-${client}-${turn}`), member(type, 'visitor-0')];
        if (type === 'map') steps.push(increment(1, 'visits'));
        await write(coordinators[client % coordinators.length] ?? '', steps);
        await new Promise<void>((resolve) => cluster.clock.after(40, resolve));
      }
    });
    await fault(started);
    await cluster.settle(Promise.all(clients));
    await cluster.pass(1000);
    const bytesMax = type === 'map' && name === 'a link that is cut' ? BYTES_WITH_CUT_MAX : BYTES_PER_OPERATION_MAX;
    expect(links.bytes / (CLIENTS * TURNS)).toBeLessThan(bytesMax);

    for (const owner of coordinators) {
      const [text = ''] = valuesOf(await cluster.settle(cluster.node(owner).api.keys.get(get('k', { r: 1 }))));
      const value = JSON.parse(text);
      expect(type === 'set' ? value : value.members).toHaveLength(MEMBERS + CLIENTS * TURNS);
      if (type === 'map') expect(value.visits).toBe(CLIENTS * TURNS);
    }
  });
});

it('overlapping operations return to one message each after a message is lost', async () => {
  const { cluster, a, c, write } = await start('set', 3);
  cluster.loses = (_, to, message) => to === c && requestMethod(message) === METHOD.replicate;
  await cluster.settle(write(a, [add('lost')]));
  let messages = 0;
  delayLinks(cluster, (_, to, message) => {
    if (to === c && requestMethod(message) === METHOD.replicate) messages++;
    return 12;
  });
  const writes = [];
  for (let turn = 0; turn < 20; turn++) {
    if (turn === 10) messages = 0;
    writes.push(write(a, [add(`new-${turn}`)]));
    await cluster.pass(10);
  }
  await cluster.settle(Promise.all(writes));
  expect(messages).toBe(10);
});
