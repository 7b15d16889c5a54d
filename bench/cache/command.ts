/**
 * A cache, whose keys come and go, beside one whose keys stay: what its own clients feel, and those of another bucket.
 */
import type { Command } from 'commander';
import { STORE_LIMITS } from '../../src/storage/store-options.ts';
import { checkMachine } from '../cluster/machine.ts';
import { expectPackage, REDIS } from '../command/bench.ts';
import { positive, whole } from '../command/options.ts';
import { orderOf } from '../command/runner.ts';
import { machineText } from '../report/method.ts';
import { formatTable, liveLine } from '../report/table.ts';
import { count, digits, NOT_MEASURED, times } from '../report/units.ts';
import { median } from '../statistics.ts';
import { type CacheLoad, type CacheTurn, measureCache } from './measure-cache.ts';

interface CacheOptions extends Omit<CacheLoad, 'keys'> {
  readonly keys?: number;
  readonly repetitions: number;
}

/** So many times what a memtable holds: what falls due is in the state file by then. */
const MEMTABLES = 10;
/** What a key that expires takes in a memtable beside its value: about so much. */
const KEY_BYTES = 300;

export function addCache(bench: Command): void {
  bench
    .command('cache')
    .description('measure caches with and without expiry, over HTTP and with Redis clients: ten minutes')
    .option('--keys <count>', `written first (default: as many as fill ${MEMTABLES} memtables)`, whole(1, 100_000_000))
    .option('--value <bytes>', 'size of a value', whole(1, 1_048_576), 1000)
    .option('--ttl <seconds>', 'until values expire', whole(1, 3600), 2)
    .option('--connections <count>', 'of the clients of the cache', whole(1, 4096), 32)
    .option('--seconds <seconds>', 'of each measurement', positive('--seconds'), 10)
    .option('--repetitions <count>', 'of each measurement', whole(1, 100), 3)
    .action(cache);
}

const CLIENTS = ['HTTP', 'Redis'] as const;
const KINDS = CLIENTS.flatMap((clients) => [false, true].map((expires) => ({ clients, expires })));

async function cache(options: CacheOptions): Promise<void> {
  const { value, ttl, repetitions, connections } = options;
  const keys = options.keys ?? Math.ceil((MEMTABLES * STORE_LIMITS.checkpointBytes) / (value + KEY_BYTES));
  await expectPackage({ ...REDIS, option: 'quorate bench cache' });
  const where = await checkMachine();
  const turns = KINDS.map((): CacheTurn[] => []);
  for (let round = 0; round < repetitions; round++)
    for (const place of orderOf(KINDS.length, round)) {
      const kind = KINDS[place];
      if (kind === undefined) continue;
      const name = `${kind.clients}${kind.expires ? ' with expiry' : ''}, round ${round + 1} of ${repetitions}`;
      turns[place]?.push(await measureCache(kind, { ...options, keys }, (text) => liveLine(`${name}: ${text}`)));
    }
  liveLine('');
  const rows = KINDS.map((kind, place) => {
    // Its neighbour in the list is the same without expiry.
    const without = turns[kind.expires ? place - 1 : place] ?? [];
    return [`${kind.clients}${kind.expires ? `, ttl ${ttl} s` : ''}`, ...cells(turns[place] ?? [], without)];
  });
  const head = [
    ...['cache', 'operations/s', 'of those without expiry', 'p50 ms', 'p99 ms', 'server µs/op', 'hits', 'errors'],
    ...['PUT elsewhere p99 ms', 'of that without expiry', 'errors'],
  ];
  const setup = `3 nodes, n=3, ${count(keys)} keys of ${count(value)} bytes, ${connections} connections, medians of ${repetitions} rounds`;
  process.stdout.write(`${machineText(where)}\n${setup}\n\n${formatTable({ rows: [head, ...rows] })}`);
}

function cells(turns: readonly CacheTurn[], without: readonly CacheTurn[]): readonly string[] {
  const middle = (figure: (turn: CacheTurn) => number): number => median(turns.map(figure));
  // Of the same round: the machine is not equally fast in all of them.
  const ratio = (figure: (turn: CacheTurn) => number): string =>
    times(median(turns.map((turn, round) => figure(turn) / figure(without[round] ?? turn))));
  const cpuUs = middle(({ clients }) => clients.serverCpuUs ?? Number.NaN);
  const hits = middle((turn) => turn.hits);
  const errors = turns.flatMap(({ clients }) => Object.entries(clients.errors));
  return [
    ...[count(middle(({ clients }) => clients.operationsPerS)), ratio(({ clients }) => clients.operationsPerS)],
    ...[digits(middle(({ clients }) => clients.p50Ms)), digits(middle(({ clients }) => clients.p99Ms))],
    ...[
      Number.isNaN(cpuUs) ? NOT_MEASURED : digits(cpuUs),
      Number.isNaN(hits) ? NOT_MEASURED : `${count(100 * hits)} %`,
    ],
    errors.map(([why, number]) => `${why}: ${number}`).join(', ') || '0',
    ...[digits(middle(({ others }) => others.putP99Ms)), ratio(({ others }) => others.putP99Ms)],
    count(turns.reduce((sum, { others }) => sum + others.errors, 0)),
  ];
}
