/** What each part of the benchmark measures. */
import type { LocalClusterOptions } from '../../src/testing/local-cluster.ts';
import { putFill, putLoad } from '../costs/load.ts';
import { measureCosts } from '../costs/measure-costs.ts';
import { GET, HALF_AND_HALF, type Mix, PUT, READ_MODIFY_WRITE, YCSB } from '../load/operations.ts';
import type { Section, Series } from '../report/bench-report.ts';
import { quorate } from '../stores/quorate.ts';
import { ringAware } from '../stores/ring-aware.ts';
import { wayOf, wayWith } from '../stores/store.ts';
import { memoryTarget } from './memory-target.ts';
import { type BenchOptions, OWN_PARTS, SHARED_PARTS } from './options.ts';
import type { Measurement, Runner, Script } from './runner.ts';
import { filled, type OwnTarget, ownTarget, peerTarget, runningTarget, type Target, toldApart } from './target.ts';

type Changes = Partial<Measurement>;

/** What the options ask of a target, by a majority and in a closed loop, with what a part changes about it. */
export function measurement(
  { keys, value: valueBytes, connections }: Pick<BenchOptions, 'keys' | 'value' | 'connections'>,
  target: Target,
  section: Section,
  mix: Mix,
  changes: Changes = {},
): Measurement {
  const { read = wayOf(target.store.reads, 'quorum'), write = wayOf(target.store.writes, 'quorum') } = changes;
  const workload = mix === PUT ? write.label : mix === GET ? read.label : mix.name;
  const load = {
    mix,
    distribution: mix.distribution,
    loop: { kind: 'closed' },
    keys,
    valueBytes,
    connections,
  } as const;
  return { section, target, workload, ...load, ...changes, read, write };
}

/** A PUT by a majority, and GETs by a majority and of one copy. */
function plain(options: BenchOptions, target: Target, section: Section, changes: Changes = {}): readonly Measurement[] {
  const { reads } = target.store;
  const ways = [...new Set([wayOf(reads, 'quorum'), wayOf(reads, 'one')])];
  const gets = ways.map((read) => measurement(options, target, section, GET, { ...changes, read }));
  return [measurement(options, target, section, PUT, changes), ...gets];
}

/** Where a part measures much: what it compares differs by more than chance. */
function briefly(runner: Runner, options: BenchOptions, all: readonly Measurement[]): Promise<unknown> {
  return runner.run(all, { seconds: options.seconds / 2, repetitions: Math.min(2, options.repetitions) });
}

type SharedPart = (
  runner: Runner,
  options: BenchOptions,
  target: Target,
  others: readonly Target[],
) => Promise<unknown>;

/** Of the cluster in question, and of what it is compared with. */
const SHARED: Readonly<Record<(typeof SHARED_PARTS)[number], SharedPart>> = {
  /**
   * Every way to read and write that can be compared, and the strong PUT once more by clients that ask an owner
   * directly.
   */
  async main(runner, options, target, others) {
    const [strong, ...all] = [target, ...others].flatMap((one) => {
      const writes = one.store.writes.filter(({ strength }) => strength !== 'other');
      const reads = one.store.reads.filter(({ strength }) => strength !== 'other');
      const puts = writes.map((write) => measurement(options, one, 'main', PUT, { write }));
      return [...puts, ...reads.map((read) => measurement(options, one, 'main', GET, { read }))];
    });
    if (strong === undefined) return;
    // autocannon has no such clients.
    const store = options.generator === 'sessions' ? await ringAware(target.store, target.addresses()) : undefined;
    const aware = store && { ...strong, target: { ...target, store }, workload: `${strong.workload}, ring-aware` };
    await runner.run([strong, ...(aware ? [aware] : []), ...all]);
  },

  /**
   * At rates that follow from what the closed loop reached just before. Beside it the peers at half of what they
   * reached, and the server that answers from memory at half of what the cluster did: what it waits for at that rate is
   * the machine.
   */
  async 'open-loop'(runner, options, target, others) {
    const at = (one: Measurement, rate: number): Measurement => ({
      ...one,
      loop: { kind: 'open', ratePerS: Math.max(1, Math.round(rate)) },
    });
    for (const one of plain(options, target, 'open-loop')) {
      const { strength } = one.read;
      const able = others.filter(({ store }) => store.reads.some((way) => way.strength === strength));
      const beside = able.map((other) =>
        measurement(options, other, 'open-loop', one.mix, { read: wayOf(other.store.reads, strength) }),
      );
      if (options.rate !== undefined) {
        await runner.run([one, ...beside].map((each) => at(each, options.rate ?? 1)));
        continue;
      }
      const most = await maximumOf(runner, one);
      const all = [0.25, 0.5, 0.75].map((share) => at(one, share * most));
      for (const other of beside) {
        all.push(at(other, (other.target.info.store === 'memory' ? most : await maximumOf(runner, other)) / 2));
      }
      await runner.run(all);
    }
  },

  connections(runner, options, target) {
    const all = [1, 16, 64, 256].flatMap((connections) => plain(options, target, 'connections', { connections }));
    return briefly(runner, options, all);
  },

  ycsb(runner, options, target, others) {
    const targets = [target, ...others.filter(({ info }) => info.store !== 'memory')];
    const mixes = [...YCSB, READ_MODIFY_WRITE];
    const all = mixes.flatMap((mix) => targets.map((one) => measurement(options, one, 'ycsb', mix)));
    return briefly(runner, options, all);
  },

  matrix(runner, options, target) {
    const { reads, writes } = target.store;
    const levels = reads.flatMap(({ replicas }) => replicas ?? []).sort((a, b) => a - b);
    const ways = levels.flatMap((r) => levels.map((w) => ({ read: wayWith(reads, r), write: wayWith(writes, w) })));
    const all = ways.map((both) => measurement(options, target, 'matrix', HALF_AND_HALF, both));
    return briefly(runner, options, all);
  },

  async values(runner, options, target) {
    // Written again with each size: few enough for any disk.
    const keys = 2000;
    for (const valueBytes of [100, 1024, 4096, 16_384, 65_536]) {
      await filled(target, keys, valueBytes, runner.say);
      await briefly(runner, options, plain(options, target, 'values', { valueBytes, keys }));
    }
    await filled(target, keys, options.value, runner.say);
  },
};

const FEW = { keys: 10_000 };

/** Of clusters that are started for it. */
const OWN: Readonly<Record<(typeof OWN_PARTS)[number], (runner: Runner, options: BenchOptions) => Promise<unknown>>> = {
  outage: (runner, options) =>
    withCluster(runner, options, {}, async (target) => {
      await filled(target, options.keys, options.value, runner.say);
      await outage(runner, options, target);
    }),

  durability: (runner, options) =>
    withCluster(runner, options, { durability: 'flush' }, (flushed) =>
      withCluster(runner, options, { durability: 'os' }, async (relaxed) => {
        for (const target of [flushed, relaxed]) await filled(target, FEW.keys, options.value, runner.say);
        await runner.run([flushed, relaxed].map((one) => measurement(options, one, 'durability', PUT, FEW)));
      }),
    ),

  async nodes(runner, options) {
    for (const nodes of [1, 3, 5, 7]) {
      await withCluster(runner, options, { nodes, n: Math.min(nodes, 3) }, async (target) => {
        await filled(target, FEW.keys, options.value, runner.say);
        await briefly(runner, options, plain(options, target, 'nodes', FEW));
      });
    }
  },

  /** One cluster that grows. */
  keys: (runner, options) =>
    withCluster(runner, options, {}, async (target) => {
      for (const keys of [10_000, 100_000, 1_000_000]) {
        await filled(target, keys, options.value, runner.say);
        await briefly(runner, options, plain(options, target, 'keys', { keys }));
      }
    }),

  async costs(runner, options) {
    const { n, value: valueBytes, connections, warmup: warmupS } = options;
    const store = quorate(n);
    const puts = { store, write: wayWith(store.writes, Math.min(2, n)), valueBytes, connections };
    runner.costs = await measureCosts({
      cluster: clusterOf(options),
      load: putLoad(puts),
      fill: putFill(puts),
      valueBytes,
      warmupS,
      // The load is long against the checkpoints that follow it, which are counted too.
      keys: [100_000, 1_000_000],
      seconds: 30,
      watchedS: 600,
      restS: 60,
      idleS: 20,
      onStep: (text) => runner.say(`costs: ${text}`),
    });
  },
};

/** The runner has what is found, also when something fails later. `onPart`: so many parts are over. */
export async function runParts(runner: Runner, options: BenchOptions, onPart: (done: number) => void): Promise<void> {
  const shared = SHARED_PARTS.filter((part) => options.part.includes(part));
  const open: Target[] = [];
  const opened = async (target: Promise<Target>): Promise<void> => {
    open.push(toldApart(await target, open));
  };
  try {
    if (shared.length > 0) {
      runner.say('starting');
      await opened(options.url.length > 0 ? runningTarget(options.url) : ownTarget(clusterOf(options)));
      await opened(memoryTarget());
      for (const peer of options.peer) await opened(peerTarget(peer));
      for (const one of open) await filled(one, options.keys, options.value, runner.say);
    }
    const [target, ...others] = open;
    for (const [i, part] of shared.entries()) {
      onPart(i);
      if (target !== undefined) await SHARED[part](runner, options, target, others);
    }
  } finally {
    // All of them, also when one cannot be stopped: that is tried again when this process ends.
    await Promise.allSettled(open.map((target) => target.stop()));
  }
  for (const [i, part] of OWN_PARTS.filter((one) => options.part.includes(one)).entries()) {
    onPart(shared.length + i);
    await OWN[part](runner, options);
  }
}

/** What the same workload reached in a closed loop. */
async function maximumOf(runner: Runner, wanted: Measurement): Promise<number> {
  const isSame = ({ section, target, workload }: Series): boolean =>
    section === 'main' && target === wanted.target.info.name && workload === wanted.workload;
  const known = runner.series.find(isSame) ?? (await runner.run([{ ...wanted, section: 'main' }]))[0];
  return known?.median.operationsPerS ?? 0;
}

const clusterOf = ({ nodes, n, durability, data: folder }: BenchOptions): LocalClusterOptions => ({
  nodes,
  n,
  durability,
  folder,
});

async function withCluster(
  runner: Runner,
  options: BenchOptions,
  changes: LocalClusterOptions,
  use: (target: OwnTarget) => Promise<void>,
): Promise<void> {
  runner.say('starting nodes');
  const target = await ownTarget({ ...clusterOf(options), ...changes });
  await target.cluster.during(() => use(target));
}

const AWAY = 'n3';

/**
 * A node is killed and comes back while requests go to the others, at half of the rate that all of them reach. Then as
 * fast as they go: while it is away, and while it is brought up to date.
 */
async function outage(runner: Runner, options: BenchOptions, target: OwnTarget): Promise<void> {
  const { cluster } = target;
  const staying = cluster.ids.filter((id) => id !== AWAY).map((id) => cluster.url(id));
  const others = { ...target, addresses: () => staying };
  const closed = measurement(options, others, 'outage', HALF_AND_HALF, { workload: 'all nodes there' });
  const [calm] = await runner.run([closed]);
  const ratePerS = Math.max(1, Math.round((calm?.median.operationsPerS ?? 0) / 2));
  // Calm, and a node away, so long each; then the node back for twice as long.
  const phaseS = Math.min(10, Math.max(2, Math.round(2 * options.seconds)));
  const events: { second: number; text: string }[] = [];
  const start = async (): Promise<void> => {
    events.push({ second: 2 * phaseS, text: `${AWAY} is started` });
    const tookS = await cluster.startOne(AWAY);
    events.push({ second: Math.round((2 * phaseS + tookS) * 10) / 10, text: `${AWAY} serves` });
  };
  let work: Promise<void> = Promise.resolve();
  const script: Script = {
    events,
    onSecond(second) {
      if (second + 1 === phaseS) {
        events.push({ second: phaseS, text: `${AWAY} is killed` });
        work = cluster.kill([AWAY]);
      }
      if (second + 1 === 2 * phaseS) work = work.then(start);
      // Reported after the measurement.
      work.catch(() => {});
    },
  };
  const open = { ...closed, workload: 'a node is killed and comes back', loop: { kind: 'open', ratePerS } } as const;
  await runner.run([open], { seconds: 4 * phaseS, repetitions: 1 }, script);
  await work;
  await cluster.kill([AWAY]);
  await runner.run([{ ...closed, workload: 'one node down' }]);
  await cluster.start([AWAY]);
  // Hardly longer than it takes a node to have all that it missed.
  const once = { seconds: Math.min(10, options.seconds), repetitions: 1 };
  await runner.run([{ ...closed, workload: 'that node takes in what it missed' }], once);
}
