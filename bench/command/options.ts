import { Command, InvalidArgumentError, Option } from 'commander';
import type { Durability } from '../../src/contracts/ports.ts';
import { httpAddress, type Peer, parsePeer } from '../stores/peer.ts';

export interface BenchOptions {
  /** Of a cluster that is there already. None: one is started. */
  readonly url: readonly string[];
  readonly peer: readonly Peer[];
  readonly part: readonly Part[];
  readonly nodes: number;
  readonly n: number;
  readonly durability: Durability;
  readonly keys: number;
  /** Bytes of a value. */
  readonly value: number;
  readonly connections: number;
  readonly seconds: number;
  readonly warmup: number;
  readonly repetitions: number;
  /** Of the open loop, a second; left out, a quarter, half and three quarters of what the closed loop reached. */
  readonly rate?: number;
  readonly generator: 'sessions' | 'autocannon';
  readonly data?: string;
  readonly json?: string;
  readonly html?: string;
  /** Print only the main figures. */
  readonly quick?: true;
}

/** What is asked of the cluster in question, and of those it is compared with, in this order. */
export const SHARED_PARTS = ['main', 'open-loop', 'connections', 'ycsb', 'matrix', 'values'] as const;
/** What needs clusters of its own, which follow. */
export const OWN_PARTS = ['outage', 'durability', 'nodes', 'keys', 'costs'] as const;

export type Part = (typeof SHARED_PARTS)[number] | (typeof OWN_PARTS)[number];

const PARTS: readonly Part[] = [...SHARED_PARTS, ...OWN_PARTS];
const DEFAULT_PARTS: readonly Part[] = ['main', 'open-loop'];
/** The defaults of `--quick`: seven measurements of 4 s, which leaves half a minute to start and fill the nodes. */
const QUICK = { part: ['main'], keys: 5000, seconds: 2, warmup: 2, repetitions: 1 } satisfies Partial<BenchOptions>;
/** One is killed, the others must reach their quorums. */
const OUTAGE_NODES_MIN = 3;

/** The options of `quorate bench`. Calls `run`, or ends the process with 2 and a line that says what was expected. */
export function benchCommand(run: (options: BenchOptions) => Promise<void>): Command {
  const command = new Command('quorate bench')
    .description('measure a cluster: one that is started for it on this machine, or one that is there')
    .option('--url <url>', 'drive this cluster instead of starting one; again for its other nodes', several(url))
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
    .option('--keys <count>', 'keys that are written before', whole(1, 100_000_000), 100_000)
    .option('--value <bytes>', 'size of a value', whole(1, 1_048_576), 100)
    .option('--connections <count>', 'of the load generator', whole(1, 4096), 64)
    .option('--seconds <seconds>', 'of each measurement', seconds, 5)
    .option('--warmup <seconds>', 'before each measurement', whole(0, 600), 2)
    .option('--repetitions <count>', 'of each measurement', whole(1, 100), 3)
    .option(
      '--rate <perSecond>',
      'of the open loop (default: 25, 50 and 75 % of the closed loop)',
      whole(1, 10_000_000),
    )
    .option('--data <folder>', 'where nodes keep their data (default: a temporary folder)')
    .addOption(
      new Option('--generator <name>', 'what sends the requests of closed loops of plain reads or writes')
        .choices(['sessions', 'autocannon'])
        .default('sessions'),
    )
    .option('--json <file>', 'where the report goes as JSON')
    .option('--html <file>', 'where the report goes as a page')
    .allowExcessArguments(false);
  return command.action(async (given: Partial<BenchOptions> & { nodes: number; full?: true }) => {
    const options = { url: [], peer: [], part: [], n: Math.min(3, given.nodes), ...given } as BenchOptions;
    await run({ ...options, part: partsOf(command, options, given.full === true) });
  });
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
  const asked = isFull ? PARTS : named.length > 0 ? named : DEFAULT_PARTS;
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

function url(text: string): string {
  const address = httpAddress(text.replace(/^https:/, 'http:'));
  if (address === undefined) throw new InvalidArgumentError('Expected http://host:port, or https://host:port.');
  return text.startsWith('https:') ? address.replace('http:', 'https:') : address;
}

/** Fractions are for trying the benchmark itself: so short a window measures nothing. */
export function seconds(text: string): number {
  const value = /^\d+(\.\d+)?$/.test(text) ? Number(text) : 0;
  if (value >= 0.1 && value <= 3600) return value;
  throw new InvalidArgumentError('Expected a number 0.1..3600.');
}

export function positive(option: string): (text: string) => number {
  return (text) => {
    if (Number(text) > 0) return Number(text);
    throw new InvalidArgumentError(`Expected for ${option} a number above 0.`);
  };
}

export function whole(least: number, most: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (/^\d+$/.test(text) && value >= least && value <= most) return value;
    throw new InvalidArgumentError(`Expected a whole number from ${least} to ${most}.`);
  };
}
