/** Idle clusters in virtual time. Each fault must get one diagnosis, the same on all nodes, for as long as it lasts. */
import { beforeEach, describe, expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

const STEP_MS = 20;

let cluster: InProcessCluster;
/** These cannot be asked. */
const paused = new Set<string>();
/** Called at every step of the clock. */
let fault: (nowMs: number) => void;

const problems = (id: string): string =>
  cluster
    .node(id)
    .api.health()
    .problems.map(({ problem }) => problem)
    .join('; ');

/** Returns all that the nodes say meanwhile. */
async function pass(ms: number, ids: readonly string[] = []): Promise<readonly string[]> {
  const said = new Set<string>();
  for (let step = 0; step < ms / STEP_MS; step++) {
    fault(cluster.clock.monotonicMs());
    cluster.clock.advance(STEP_MS - 1);
    await cluster.pass(1);
    if (step % 7 === 0) for (const id of ids) if (!paused.has(id)) said.add(problems(id));
  }
  return [...said];
}

async function start(): Promise<void> {
  cluster = new InProcessCluster({ zones: 1 });
  paused.clear();
  fault = () => {};
  await cluster.start();
  await pass(8000);
}

function delay(delayMs: (from: string, to: string) => number): void {
  const delayed = new WeakSet<Uint8Array>();
  cluster.loses = (from, to, message) => {
    if (delayed.has(message) || delayMs(from, to) === 0) return false;
    const copy = Uint8Array.from(message);
    delayed.add(copy);
    cluster.clock.after(delayMs(from, to), () => cluster.send(from, to, copy));
    return true;
  };
}

function stutter(ids: readonly string[], stopMs: number, runMs: number): void {
  fault = (nowMs) => {
    const isPause = nowMs % (stopMs + runMs) < stopMs;
    for (const id of ids) {
      cluster[isPause ? 'pause' : 'resume'](id);
      paused[isPause ? 'add' : 'delete'](id);
    }
  };
}

/** Writes all the time, and lets a flush end every `flushMs`. */
function slowDisk(id: string, flushMs: number): void {
  fault = (nowMs) => {
    if (nowMs % flushMs >= STEP_MS) return;
    const store = cluster.store(id);
    cluster.disk(id).release();
    cluster.disk(id).hold();
    void store.durable(store.applyMeta([{ key: 'test', value: new Uint8Array(1) }]), 'flush');
  };
}

const lose = (isLost: (from: string, to: string) => boolean): void => {
  cluster.loses = isLost;
};

function mend(): void {
  paused.clear();
  fault = () => {};
  cluster.loses = () => false;
  cluster.mend('n1', 'n3');
  for (const id of cluster.ids) {
    cluster.resume(id);
    cluster.disk(id).release();
  }
}

describe('one zone', () => {
  beforeEach(() => start());

  it.each<readonly [string, () => void, string]>([
    ['paused for 200 ms of 400', () => stutter(['n2'], 200, 200), 'n2 gets too little processor time'],
    ['paused for 800 ms of 1000', () => stutter(['n2'], 800, 200), 'n2 gets too little processor time'],
    ['paused for 2.5 s of 3.2', () => stutter(['n2'], 2500, 700), 'n2 gets too little processor time'],
    ['paused for 1 s of 4', () => stutter(['n2'], 1000, 3000), 'n2 gets too little processor time'],
    ['flushes of 300 ms', () => slowDisk('n2', 300), 'the disk of n2 is slow'],
    ['flushes of 1.5 s', () => slowDisk('n2', 1500), 'the disk of n2 is slow'],
    ['slow links of a node', () => delay((...ends) => (ends.includes('n3') ? 200 : 0)), 'the network of n3 is slow'],
    ['one slow link', () => delay((...ends) => (ends.includes('n3') ? 0 : 200)), 'the link between n1 and n2 is slow'],
    [
      'loss in one direction',
      () => lose((from, to) => from === 'n2' && to === 'n3'),
      'the messages of n2 do not reach n3',
    ],
    ['a cut link', () => cluster.cut('n1', 'n3'), 'n1 and n3 cannot reach each other'],
    ['loss of all to a node', () => lose((_, to) => to === 'n3'), 'n3 receives no messages from other nodes'],
  ])('%s', async (_, begin, problem) => {
    begin();
    await pass(22_000);
    const said = await pass(8000, cluster.ids);
    // A node that does not hear the leader says that, too.
    const isOfLeader = (text: string): boolean => text.startsWith('the metadata group has no leader');
    expect(new Set(said.flatMap((text) => text.split('; ')).filter((text) => !isOfLeader(text)))).toEqual(
      new Set([problem]),
    );
    mend();
    const after = await pass(15_000, cluster.ids);
    expect(after.filter((text) => /slow|processor/.test(text) && !text.includes(problem))).toEqual([]);
    expect(await pass(1000, cluster.ids)).toEqual(['']);
  });

  it('a node whose messages are all lost knows that, and the others send the operator to it', async () => {
    lose((from) => from === 'n3');
    await pass(8000);
    expect(problems('n3')).toContain('the messages of n3 reach no other node');
    expect(cluster.node('n1').api.health().summary).toContain(
      'If it responds to `quorate status --node n3`, check its network',
    );
  });

  it('pauses of all nodes are no finding', async () => {
    stutter(cluster.ids, 200, 200);
    expect(await pass(30_000, cluster.ids)).toEqual(['']);
  });

  it('a node that is frozen once is silent, is not waited for, and is well afterwards', async () => {
    cluster.pause('n3');
    const silent = 'n3 is connected but not responding: it hangs or is still starting';
    await pass(4000);
    expect(await pass(20_000, ['n1', 'n2'])).toEqual([silent]);
    const { api } = cluster.node('n1');
    const [{ nodes }, { transfers }] = await cluster.settle(Promise.all([api.nodes(), api.changes.transfers()]), 10);
    expect([nodes.map((node) => 'failed' in node), transfers]).toEqual([[false, false, true], []]);
    cluster.resume('n3');
    await pass(400);
    expect(await pass(20_000, cluster.ids)).toEqual(['']);
  });

  it('a restart is no finding', async () => {
    await cluster.crash('n3');
    await pass(5000);
    await cluster.start(['n3']);
    expect(await pass(25_000, cluster.ids)).toEqual(['']);
  });

  it('a disk that hangs is not called slow', async () => {
    slowDisk('n2', 1e9);
    fault(0);
    await pass(2000);
    expect(await pass(25_000, cluster.ids)).toEqual(['the disk of n2 hangs']);
  });

  it('the member is marked, and the effect has figures', async () => {
    slowDisk('n2', 300);
    await pass(20_000);
    const { api } = cluster.node('n1');
    expect(api.cluster().members.map(({ trouble }) => trouble)).toEqual([undefined, 'slow-disk', undefined]);
    expect(api.health()).toMatchObject({
      status: 'degraded',
      summary: expect.stringMatching(
        /^The disk of n2 is slow: reads and writes continue; a flush takes about (2[5-9]|3[0-4])\d ms there/,
      ),
    });
    expect(api.notReady()).toBeUndefined();
  });
});

it('a distant zone is well, until its link becomes much slower', async () => {
  cluster = new InProcessCluster({ zones: 3 });
  fault = () => {};
  let oneWayMs = 80;
  delay((...ends) => (ends.includes('n3') ? oneWayMs : 0));
  await cluster.start();
  await pass(1000);
  expect(await pass(30_000, cluster.ids)).toEqual(['']);
  oneWayMs = 400;
  await pass(20_000);
  expect(await pass(2000, cluster.ids)).toEqual(['the network of n3 is slow']);
});
