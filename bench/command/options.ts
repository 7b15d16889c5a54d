import { Command, InvalidArgumentError, Option } from 'commander';
import { isByZone, majorityOf, parseLevel } from '../../src/core/quorum/quorum-spec.ts';
import type { Durability } from '../../src/platform/contracts/ports.ts';
import { type Mix, YCSB } from '../load/operations.ts';
import { type Distribution, GENERATORS, type GeneratorName } from '../report/bench-report.ts';
import { termLines } from '../report/method.ts';
import { httpAddress, type Peer, parsePeer } from '../stores/peer.ts';
import { canScan } from '../stores/store.ts';
import { TIMELINE_VALUES } from '../stores/timeline.ts';
import { type RunnerOptions, WARMUP_REQUESTS } from './runner.ts';

export interface BenchOptions extends RunnerOptions {
  /** Of a cluster that is there already. None: one is started. */
  readonly url: readonly string[];
  readonly peer: readonly Peer[];
  readonly part: readonly Part[];
  readonly nodes: number;
  readonly n: number;
  readonly durability: Durability;
  /** Of the clusters in the part `nodes`. */
  readonly sizes: readonly number[];
  readonly r?: Quorum;
  readonly w?: Quorum;
  /** In percent. */
  readonly reads?: number;
  readonly workload?: Mix | 'timeline';
  readonly distribution?: Distribution;
  readonly conflict?: 'siblings' | 'lww' | 'linearizable' | 'refuse';
  /** Of the open loop, a second; left out, a quarter, half and three quarters of what the closed loop reached. */
  readonly rate?: number;
  readonly generator: GeneratorName;
  readonly data?: string;
  readonly json?: string;
  readonly html?: string;
  /** Print only the main figures. */
  readonly quick?: true;
}

type Quorum = number | 'one' | 'quorum' | 'all';

/** What is asked of the cluster in question, and of those it is compared with, in this order. */
export const SHARED_PARTS = ['main', 'open-loop', 'connections', 'ycsb', 'matrix', 'values'] as const;
/** What needs clusters of its own, which follow. */
export const OWN_PARTS = ['outage', 'durability', 'nodes', 'keys', 'costs'] as const;

/** `workload` is chosen by its own options, and runs alone. */
export type Part = 'workload' | (typeof SHARED_PARTS)[number] | (typeof OWN_PARTS)[number];

const PARTS: readonly Part[] = [...SHARED_PARTS, ...OWN_PARTS];
const DEFAULT_PARTS: readonly Part[] = ['main', 'open-loop'];
/** The defaults of `--quick`: seven sides of 3 s, which leaves half a minute to start, fill and warm up the nodes. */
const QUICK = { keys: 5000, seconds: 1, warmupRequests: 5000 } satisfies Partial<BenchOptions>;
/** All clusters of the part `nodes` run at the same time. */
const SIZES_NODES_MAX = 32;
/** One is killed, the others must reach their quorums. */
const OUTAGE_NODES_MIN = 3;
/** A response ends after about 1 MiB of values, and must hold all those of a timeline's read. */
const TIMELINE_VALUE_BYTES_MAX = 32_768;

const HELP = `
Parts:
  main         PUT and GET in a closed loop, with quorums of a majority and of
               one; also from memory, and against every peer
  open-loop    the same at fixed rates; peers at half of their closed loop's
  connections  1 to 256 connections
  ycsb         YCSB A to F, and read-modify-write
  matrix       half reads, half writes, for every r and w
  values       100 bytes to 64 KiB
  outage       second by second, while a node is killed and returns
  durability   flush against os
  nodes        clusters of the --sizes, all at once, with up to 10,000 keys
  keys         10,000 to 1,000,000 keys
  costs        disk, network and processor time of a PUT; memory; a restart
  Parts with many rows take half of --seconds.

Workloads:
  a, b, c      50, 95 and 100 % reads; the rest are overwrites
  d            95 % reads of the latest keys, 5 % inserts
  e            95 % listings of 1 to 100 keys with their values, 5 % inserts
  f            half reads, half read-modify-writes
  timeline     appends to rooms, and listings of a room's latest ${TIMELINE_VALUES} values

--quick is short for --part main --keys ${QUICK.keys} --seconds ${QUICK.seconds} --warmup-requests ${QUICK.warmupRequests}.
An https --url needs the cluster's secret in QUORATE_SECRET.`;

/** Options that several commands have: flags, help and parser. */
const LOAD_OPTIONS = {
  keys: ['--keys <count>', 'keys to write first', whole(1, 100_000_000)],
  value: ['--value <bytes>', 'size of a value', whole(0, 1_048_576)],
  connections: ['--connections <count>', 'of the load generator', whole(1, 4096)],
  seconds: ['--seconds <seconds>', 'of each measurement, in each round', seconds],
  repetitions: ['--repetitions <count>', 'rounds', whole(1, 100)],
  warmupRequests: ['--warmup-requests <count>', 'for each node, before the first round', whole(0, 10_000_000)],
} as const;

export type LoadDefaults = { readonly [Name in keyof typeof LOAD_OPTIONS]?: number };

export const DEFAULT_LOAD = {
  ...{ keys: 100_000, value: 100, connections: 64 },
  ...{ seconds: 5, repetitions: 3, warmupRequests: WARMUP_REQUESTS },
};

/** Adds the options that have a default here. */
export function addLoadOptions(command: Command, defaults: LoadDefaults): Command {
  const given = new Map(Object.entries(defaults));
  for (const [name, [flags, help, parse]] of Object.entries(LOAD_OPTIONS)) {
    if (given.has(name)) command.option(flags, help, parse, given.get(name));
  }
  if (defaults.warmupRequests === undefined) return command;
  return command.option('--warmup <seconds>', 'warm up each workload by time instead', whole(0, 600));
}

export const option = <T>(flags: string, help: string, parse: (text: string, earlier: T) => T, value?: T): Option =>
  new Option(flags, help).argParser(parse).default(value);

/** The options of `quorate bench`. Calls `run`, or ends the process with 2 and a line that says what was expected. */
export function benchCommand(run: (options: BenchOptions) => Promise<void>): Command {
  const workload = [
    option('--r <quorum>', 'replicas for a read: a number, one, quorum (default) or all', quorum),
    option('--w <quorum>', 'replicas for a write, likewise', quorum),
    option('--reads <percent>', 'share of reads; the rest are writes (default: 50)', whole(0, 100)),
    option('--workload <name>', 'a YCSB workload, a to f, or timeline: see below', mixOf),
    new Option('--distribution <name>', 'of the keys (default: uniform, or as in YCSB)').choices([
      'uniform',
      'zipfian',
      'latest',
    ]),
    new Option('--conflict <kind>', 'of a bucket to create').choices(['siblings', 'lww', 'linearizable', 'refuse']),
  ];
  const command = new Command('quorate bench')
    .description(
      `measure a cluster: one that is started for it on this machine, or one that is there\n\n${termLines('closed loop, sessions').trim()}`,
    )
    .addOption(
      new Option('--url <url>', 'drive this cluster instead of starting one; again for its other nodes')
        .argParser(several(url))
        .implies({ generator: 'sessions' }),
    )
    .option(
      '--peer <peer>',
      'beside it, etcd=URL,... consul=URL,... or redis=HOST:PORT,...; again for more',
      several(parsePeer),
    )
    .option(
      '--part <part>',
      `what to measure; again for more (default: ${DEFAULT_PARTS.join(', ')})`,
      several(partOf(PARTS)),
    )
    .addOption(
      new Option('--quick', 'measure reads and writes within a minute, and print a short table')
        .implies(QUICK)
        .conflicts('full'),
    )
    .option('--full', `everything: ${PARTS.join(', ')}`)
    .option('--nodes <count>', 'nodes to start', whole(1, 16), 3)
    .option('--n <count>', 'copies of each key (default: 3, or the number of nodes)', whole(1, 16))
    .addOption(new Option('--durability <mode>', 'of the nodes').choices(['flush', 'os']).default('flush'))
    .option('--sizes <counts>', 'nodes of the clusters in --part nodes, with commas', sizes, [1, 3, 5, 7])
    .option(
      '--rate <perSecond>',
      'of the open loop (default: 25, 50 and 75 % of the closed loop); makes one workload an open loop',
      whole(1, 1e7),
    )
    .option('--data <folder>', 'where nodes keep their data (default: a temporary folder)')
    .addOption(
      new Option('--generator <name>', 'what sends plain closed loops over HTTP; the built-in sessions send all else')
        .choices(GENERATORS)
        .default('autocannon', 'autocannon; with --url, and to compare stores, sessions'),
    )
    .option('--json <file>', 'where the report goes as JSON')
    .option('--html <file>', 'where the report goes as a page')
    .addHelpText('after', HELP)
    .hook('preSubcommand', (parent, child) => warnIgnored(parent, `before ${child.name()}: put it after that`))
    .allowExcessArguments(false);
  addLoadOptions(command, DEFAULT_LOAD).optionsGroup('Options for one workload, instead of parts:');
  for (const one of workload) command.addOption(one.conflicts(['part', 'full']));
  return command.action(async (given: Partial<BenchOptions> & { nodes: number; full?: true }) => {
    const options = { url: [], peer: [], part: [], n: Math.min(3, given.nodes), ...given } as BenchOptions;
    const part = partsOf(command, options, given.full === true);
    const isWorkload = workload.some((one) => one.attributeName() in given);
    // A running cluster tells its n later.
    const problem = workloadProblem(options, options.url.length === 0 ? options.n : undefined);
    if (problem !== undefined) command.error(`error: ${problem}`, { exitCode: 2 });
    const chosen: readonly Part[] = isWorkload ? ['workload'] : part;
    if (options.url.length > 0) warnIgnored(command, 'with --url', ['nodes', 'n', 'durability', 'data']);
    if (!chosen.includes('nodes')) warnIgnored(command, 'without --part nodes', ['sizes']);
    if (!isWorkload && !part.includes('open-loop')) warnIgnored(command, 'without --part open-loop', ['rate']);
    const isGeneratorNamed = givenOptions(command, ['generator']).length > 0;
    await run({ ...options, part: chosen, ...(isGeneratorNamed && { isGeneratorNamed }) });
  });
}

/** Returns the options on the command line, or those of them that have these names. */
export function givenOptions(command: Command, names?: readonly string[]): readonly string[] {
  const isGiven = (name: string) => command.getOptionValueSource(name) === 'cli' && (names?.includes(name) ?? true);
  return command.options.flatMap((one) => (isGiven(one.attributeName()) ? (one.long ?? []) : []));
}

export function warnIgnored(command: Command, when: string, names?: readonly string[]): void {
  const { writeErr } = command.configureOutput();
  for (const flag of givenOptions(command, names)) writeErr?.(`warning: ${flag} is ignored ${when}\n`);
}

export const replicasOf = (n: number, asked: Quorum = 'quorum'): number =>
  typeof asked === 'number' ? asked : { one: 1, quorum: majorityOf(n), all: n }[asked];

/** Says why the workload cannot be measured with `n` replicas, if so. */
export function workloadProblem(options: BenchOptions, n: number | undefined): string | undefined {
  const { workload, conflict } = options;
  const problem = workload === 'timeline' ? timelineProblem(options) : workload && ycsbProblem(workload, options);
  if (problem !== undefined || n === undefined) return problem;
  const least = conflict === 'linearizable' || conflict === 'refuse' ? replicasOf(n) : 1;
  for (const name of ['r', 'w'] as const) {
    const [replicas, given] = [replicasOf(n, options[name]), `--${name} ${options[name]}`];
    if (replicas > n) return `${given}: expected at most ${n}, the number of replicas`;
    // The nodes would raise the quorum, and the report would name the wrong one.
    const isRaised = replicas < least && (name === 'w' || replicas > 1);
    if (isRaised) return `${given}: expected at least ${least} in a linearizable bucket`;
  }
  return undefined;
}

function ycsbProblem({ scan }: Mix, { reads, peer }: BenchOptions): string | undefined {
  if (reads !== undefined) return '--reads cannot be used with a YCSB workload';
  const unable = scan > 0 ? peer.find(({ store }) => !canScan(store)) : undefined;
  return unable && `--workload e scans ranges of keys, which --peer ${unable.store.name} cannot do`;
}

function timelineProblem({ peer: [peer], keys, value }: BenchOptions): string | undefined {
  if (peer !== undefined) return `--workload timeline needs partition keys, which --peer ${peer.store.name} lacks`;
  const reason = `--workload timeline reads ${TIMELINE_VALUES} values in one request`;
  if (keys < TIMELINE_VALUES) return `${reason}: expected --keys ${TIMELINE_VALUES} or more`;
  if (value > TIMELINE_VALUE_BYTES_MAX) return `${reason}: expected --value ${TIMELINE_VALUE_BYTES_MAX} or less`;
  return undefined;
}

function quorum(text: string): Quorum {
  const level = parseLevel(text, 1);
  if (level !== undefined && !isByZone(level)) return level;
  throw new InvalidArgumentError('Expected a number of replicas, one, quorum or all.');
}

function mixOf(text: string): Mix | 'timeline' {
  if (text === 'timeline') return text;
  const mix = YCSB.find(({ name }) => name === `YCSB ${text.toUpperCase()}`);
  if (mix === undefined) throw new InvalidArgumentError('Expected a letter from a to f, or timeline.');
  return mix;
}

function sizes(text: string): readonly number[] {
  const all = [...new Set(text.split(',').map(whole(1, 16)))].sort((a, b) => a - b);
  if (all.reduce((sum, nodes) => sum + nodes) <= SIZES_NODES_MAX) return all;
  throw new InvalidArgumentError(`Expected at most ${SIZES_NODES_MAX} nodes in all, since they run at the same time.`);
}

/** In an order of their own, each once. Of everything, what cannot be asked is left out; what was named is refused. */
function partsOf(command: Command, options: BenchOptions, isFull: boolean): readonly Part[] {
  const { url: urls, part: named, nodes, n } = options;
  const refuse = (why: string): never => command.error(`error: ${why}`, { exitCode: 2 });
  const isAlien = (part: Part): boolean => urls.length > 0 && OWN_PARTS.some((own) => own === part);
  const isTooSmall = (part: Part): boolean => part === 'outage' && nodes < OUTAGE_NODES_MIN;
  const alien = named.filter(isAlien);
  if (alien.length > 0) refuse(`--part ${alien.join(', ')} starts nodes of its own and goes without --url`);
  if (named.some(isTooSmall)) refuse(`--part outage needs --nodes ${OUTAGE_NODES_MIN} or more`);
  if (urls.length === 0 && n > nodes) refuse(`--n ${n} is more than --nodes ${nodes}`);
  const asked = isFull ? PARTS : named.length > 0 ? named : options.quick ? ['main'] : DEFAULT_PARTS;
  return PARTS.filter((part) => asked.includes(part) && !isAlien(part) && !isTooSmall(part));
}

export function several<T>(parse: (text: string) => T): (text: string, earlier?: readonly T[]) => readonly T[] {
  return (text, earlier = []) => [...earlier, parse(text)];
}

export function partOf<T extends string>(parts: readonly T[]): (text: string) => T {
  return (text) => {
    const found = parts.find((one) => one === text);
    if (found === undefined) throw new InvalidArgumentError(`--part ${text}: there are ${parts.join(', ')}`);
    return found;
  };
}

export function url(text: string): string {
  const address = httpAddress(text.replace(/^https:/, 'http:'));
  if (address === undefined) throw new InvalidArgumentError('Expected http://host:port, or https://host:port.');
  return text.startsWith('https:') ? address.replace('http:', 'https:') : address;
}

/** Fractions are for trying the benchmark itself: so short a window measures nothing. */
export function seconds(text: string): number {
  const value = /^\d+(\.\d+)?$/.test(text) ? Number(text) : 0;
  if (value > 0 && value <= 86_400) return value;
  throw new InvalidArgumentError('Expected a number above 0, up to 86400: seconds, without a unit.');
}

export function positive(text: string): number {
  if (Number(text) > 0 && Number.isFinite(Number(text))) return Number(text);
  throw new InvalidArgumentError('Expected a number above 0.');
}

export function whole(least: number, most: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (/^\d+$/.test(text) && value >= least && value <= most) return value;
    throw new InvalidArgumentError(`Expected a whole number from ${least} to ${most}.`);
  };
}
