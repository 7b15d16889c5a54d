import type { Command } from 'commander';
import { freePorts } from '../src/testing/free-ports.ts';
import { checkMachine } from './cluster/machine.ts';
import { serverTarget } from './command/memory-target.ts';
import { positive, whole } from './command/options.ts';
import { measurement } from './command/parts.ts';
import { runnerOf } from './command/runner.ts';
import { filled, ownTarget, type Target } from './command/target.ts';
import { GET } from './load/operations.ts';
import { machineText } from './report/method.ts';
import { FIGURES, failedOf, sharedSettings, tableOf, WORKLOAD } from './report/series.ts';
import { formatTable, liveLine } from './report/table.ts';
import { wayWith } from './stores/store.ts';

interface LayersOptions {
  readonly keys: number;
  readonly connections: number;
  readonly seconds: number;
  readonly repetitions: number;
}

/**
 * The same load asks servers of which each does more than the one before: what one takes more than the last is its
 * layer's own.
 */
export function addLayers(bench: Command): void {
  bench
    .command('layers')
    .description('where the time of a GET goes: sockets, node:http, the store; about four minutes')
    .option('--keys <count>', 'that are written before', whole(1, 100_000_000), 100_000)
    .option('--connections <count>', 'of the load generator', whole(1, 4096), 64)
    .option('--seconds <seconds>', 'of each measurement', positive('--seconds'), 4)
    .option('--repetitions <count>', 'of each measurement', whole(1, 100), 6)
    .action(layers);
}

const PROCESSES = 3;
const VALUE_BYTES = 100;

async function layers(options: LayersOptions): Promise<void> {
  const where = await checkMachine();
  const runner = runnerOf({ ...options, warmup: Math.min(1, options.seconds), generator: 'sessions' }, (text) =>
    liveLine(text),
  );
  const targets: Target[] = [];
  const start = async (target: Promise<Target>): Promise<Target> => {
    targets.push(await target);
    return target;
  };
  try {
    const sockets = await start(serverTarget('sockets', await freePorts(PROCESSES)));
    const http = await start(serverTarget('http', await freePorts(PROCESSES)));
    const edge = await start(serverTarget('memory', await freePorts(PROCESSES)));
    const cluster = await start(ownTarget({ nodes: PROCESSES }));
    // Each server has a memory of its own.
    for (const url of edge.addresses()) {
      await filled({ ...edge, addresses: () => [url] }, options.keys, VALUE_BYTES, runner.say);
    }
    await filled(cluster, options.keys, VALUE_BYTES, runner.say);
    const get = (target: Target, r: number, workload: string) =>
      measurement({ ...options, value: VALUE_BYTES }, target, 'main', GET, {
        workload,
        read: wayWith(target.store.reads, r),
      });
    const series = await runner.run([
      get(sockets, 1, 'sockets alone, no request read'),
      get(http, 1, 'node:http, one answer for all'),
      get(edge, 1, 'the HTTP server over memory'),
      get(cluster, 1, 'the cluster, r=1'),
      get(cluster, 2, 'the cluster, r=2'),
    ]);
    liveLine('');
    if (series.some((one) => failedOf(one) > 0)) throw new Error('not every GET was answered');
    const table = tableOf([WORKLOAD, FIGURES.serverCpu, FIGURES.clientCpu, FIGURES.rate], series);
    const setup = `${PROCESSES} processes each, medians of ${options.repetitions}, ${sharedSettings(series)}`;
    process.stdout.write(`${machineText(where)}\n${setup}\n\n${formatTable(table)}`);
  } finally {
    await Promise.allSettled(targets.map((target) => target.stop()));
  }
}
