import { Command, InvalidArgumentError, Option } from 'commander';
import { isByZone, majorityOf, parseLevel } from '../../src/core/quorum/quorum-spec.ts';
import type { Durability } from '../../src/platform/contracts/ports.ts';
import { type Mix, YCSB } from '../load/operations.ts';
import { type Distribution, GENERATORS } from '../report/bench-report.ts';
import { type RunnerOptions, WARMUP_REQUESTS } from './runner.ts';

export interface BenchOptions extends RunnerOptions {
  /** Of a cluster that is there already. None: one is started. */
  readonly url: readonly string[];
  readonly part: readonly Part[];
  readonly nodes: number;
  readonly n: number;
  readonly durability: Durability;
  readonly r?: Quorum;
  readonly w?: Quorum;
  /** In percent. */
  readonly reads?: number;
  readonly workload?: Mix;
  readonly distribution?: Distribution;
  readonly conflict?: 'siblings' | 'lww' | 'linearizable' | 'refuse';
  /** Requests a second of an open loop. Default: a closed loop. */
  readonly rate?: number;
  readonly data?: string;
  readonly json?: string;
  /** Print only the main figures. */
  readonly quick?: true;
}

type Quorum = number | 'one' | 'quorum' | 'all';

/** In the order of measurement. */
const PARTS = ['main', 'ycsb', 'costs'] as const;

/** `workload` is chosen by its own options, and runs alone. */
export type Part = 'workload' | (typeof PARTS)[number];

/** The defaults of `--quick`: five sides of 3 s, which leaves over half a minute to start, fill and warm up the nodes. */
const QUICK = { keys: 5000, seconds: 1, warmupRequests: 5000 } satisfies Partial<BenchOptions>;
const HELP_COLUMNS = 100;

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
  return command.option('--warmup <seconds>', 'warm up by time instead', whole(0, 600));
}

/** The options of `quorate bench`. Calls `run`, or ends the process with 2 and a line that says what was expected. */
export function benchCommand(run: (options: BenchOptions) => Promise<void>): Command {
  const workload = [
    new Option('--r <quorum>', 'replicas for a read: a number, one, quorum (default) or all').argParser(quorum),
    new Option('--w <quorum>', 'replicas for a write, likewise').argParser(quorum),
    new Option('--reads <percent>', 'share of reads; the rest are writes (default: 50)').argParser(whole(0, 100)),
    new Option('--workload <letter>', 'a YCSB workload, a to f').argParser(mixOf),
    new Option('--distribution <name>', 'of the keys').choices(['uniform', 'zipfian', 'latest']),
    new Option('--conflict <kind>', 'of the bucket').choices(['siblings', 'lww', 'linearizable', 'refuse']),
    new Option('--rate <perSecond>', 'send at this fixed rate, not as fast as possible').argParser(whole(1, 1e7)),
  ];
  const command = new Command('quorate bench')
    .description('Starts a cluster on this machine, and measures its throughput and latency.')
    .configureHelp({ helpWidth: HELP_COLUMNS })
    .addHelpOption(new Option('-h, --help').hideHelp())
    .addOption(new Option('--quick', 'measure within a minute, and print a short table').implies(QUICK))
    .addOption(
      new Option('--url <url>', 'measure a running cluster instead; again for its other nodes')
        .argParser(several(url))
        .implies({ generator: 'sessions' }),
    )
    .option(
      '--part <part>',
      'main (default: PUT and GET), ycsb, or costs (memory, disk, network)',
      several(partOf(PARTS)),
    )
    .option('--json <file>', 'write the report as JSON')
    .option('--nodes <count>', 'nodes to start', whole(1, 16), 3)
    .option('--n <count>', 'replicas of each key (default: 3, or the number of nodes)', whole(1, 16))
    .addOption(new Option('--durability <mode>', 'of the nodes').choices(['flush', 'os']).default('flush'))
    .option('--data <folder>', 'where nodes keep their data (default: a temporary folder)')
    .addOption(new Option('--generator <name>', 'of the load').choices(GENERATORS))
    .hook('preSubcommand', (parent, child) => warnIgnored(parent, `before ${child.name()}: put it after that`))
    // An unknown command is then reported before its options.
    .passThroughOptions()
    .allowExcessArguments();
  addLoadOptions(command, DEFAULT_LOAD).optionsGroup('One workload, instead of a part:');
  for (const one of workload) command.addOption(one.conflicts('part'));
  return command.action(async (given: Partial<BenchOptions> & { nodes: number }) => {
    const options = { url: [], part: ['main'], n: Math.min(3, given.nodes), ...given } as BenchOptions;
    const problem = commandProblem(command) ?? optionsProblem(options);
    if (problem !== undefined) command.error(`error: ${problem}`, { exitCode: 2 });
    if (options.url.length > 0) warnIgnored(command, 'with --url', ['nodes', 'n', 'durability', 'data']);
    const isWorkload = workload.some((one) => one.attributeName() in given);
    await run({ ...options, part: isWorkload ? ['workload'] : PARTS.filter((part) => options.part.includes(part)) });
  });
}

function commandProblem({ args: [name], commands }: Command): string | undefined {
  if (name === undefined) return undefined;
  return `unknown command '${name}': expected one of ${commands.map((one) => one.name()).join(', ')}`;
}

function optionsProblem(options: BenchOptions): string | undefined {
  const { url: urls, part, nodes, n, workload, reads } = options;
  if (workload !== undefined && reads !== undefined) return '--reads cannot be used with a YCSB workload';
  if (urls.length === 0) return n > nodes ? `--n ${n} is more than --nodes ${nodes}` : quorumProblem(options, n);
  // A running cluster tells its n later.
  return part.includes('costs') ? '--part costs starts its own nodes, and cannot be used with --url' : undefined;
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
export function quorumProblem(options: BenchOptions, n: number): string | undefined {
  const { conflict } = options;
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

function quorum(text: string): Quorum {
  const level = parseLevel(text, 1);
  if (level !== undefined && !isByZone(level)) return level;
  throw new InvalidArgumentError('Expected a number of replicas, one, quorum or all.');
}

function mixOf(text: string): Mix {
  const mix = YCSB.find(({ name }) => name === `YCSB ${text.toUpperCase()}`);
  if (mix === undefined) throw new InvalidArgumentError('Expected a letter from a to f.');
  return mix;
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

/** Without a path and credentials: the load generator sends neither. */
export function url(text: string): string {
  if (URL.canParse(text)) {
    const { protocol, origin, pathname, search, username } = new URL(text);
    if (/^https?:$/.test(protocol) && pathname === '/' && `${search}${username}` === '') return origin;
  }
  throw new InvalidArgumentError('Expected http://host:port, or https://host:port.');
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
