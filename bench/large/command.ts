/** One node with more data than the machine has memory. */
import { statfsSync, writeFileSync } from 'node:fs';
import { tmpdir, totalmem } from 'node:os';
import { join } from 'node:path';
import { type Command, InvalidArgumentError } from 'commander';
import { readableSize } from '../../src/core/text/readable-size.ts';
import { parseBytes, SIZE_FORMS } from '../../src/platform/config/units.ts';
import { Workspace } from '../../src/testing/workspace.ts';
import { addLoadOptions } from '../command/options.ts';
import { jsonOption } from '../command/scenario.ts';
import { checkMachine } from '../report/machine.ts';
import { machineText } from '../report/method.ts';
import { newOrigin } from '../report/origin.ts';
import { announce, liveLine } from '../report/progress.ts';
import { expectWritable, jsonReport } from '../report/report-file.ts';
import { count, times } from '../report/units.ts';
import { evict } from './page-cache.ts';
import { configureNode, withServer } from './server.ts';
import { type Loaded, measureLoad, measureRestarted, type Plan, type Restarted } from './stages.ts';
import { loadedText, restartedText } from './text.ts';

interface LargeOptions extends Omit<Plan, 'keys'> {
  readonly size?: number;
  readonly data?: string;
  readonly json?: string;
}

const TIMES_MEMORY = 1.3;
/** For the estimate of the duration. */
const LOADED_PER_S = 1500;
const KEYS_MIN = 100;
/** Pages may be half empty. The reserve is for logs, and for the space that a node keeps free. */
const DISK = { factor: 2, bytesPerKey: 100, reserveBytes: 1e9 };

export function addLarge(bench: Command): void {
  const command = bench
    .command('large')
    .description('measure one node with more data than memory, also after kill -9')
    .option(
      '--size <bytes>',
      `of all values, such as 500MiB or 40GiB (default: ${TIMES_MEMORY} times the memory)`,
      size,
    )
    .option('--data <folder>', 'where the node keeps its data (default: a temporary folder)')
    .addOption(jsonOption())
    .action(large);
  addLoadOptions(command, { value: 16_000, connections: 64, seconds: 30 });
}

async function large(options: LargeOptions): Promise<void> {
  const { data = tmpdir(), json } = options;
  const plan = planOf(options, data);
  await expectWritable(json);
  announce(plan.keys / LOADED_PER_S + 60 + 8 * plan.seconds);
  const machine = await checkMachine(data);
  if (machine.isDiskInMemory) throw new Error(`${data} is in memory: give --data a folder on a disk`);
  const share = times((plan.keys * plan.value) / totalmem());
  const setup = `1 node, ${count(plan.keys)} keys of ${count(plan.value)} bytes (${share} the memory), durability flush`;
  const [origin, workspace] = [newOrigin(), new Workspace(data)];
  const stages: ((Loaded | Restarted) & { readonly title: string })[] = [];
  // A run takes long, so each stage is reported even if a later one fails.
  const report = (title: string, found: Loaded | Restarted): void => {
    stages.push({ title, ...found });
    liveLine('');
    process.stdout.write(`\n${title}\n${'loadS' in found ? loadedText(found) : restartedText(found)}`);
    if (json !== undefined) writeFileSync(json, jsonReport({ ...origin, machine, ...plan, stages }));
  };
  try {
    await expectEviction(workspace.folder);
    process.stdout.write(`${machineText(machine)}\n${setup}\n`);
    const address = await configureNode(workspace.folder);
    report('Load', await withServer(address, workspace, 'SIGKILL', (server) => measureLoad(server, plan)));
    liveLine('starting with a cold cache');
    await evict(workspace.folder);
    report(
      'After kill -9',
      await withServer(address, workspace, 'SIGTERM', (server) => measureRestarted(server, plan)),
    );
  } finally {
    await workspace.remove();
  }
  const samples = stages.flatMap(({ rows }) => rows.flatMap(({ uniform, hot }) => [uniform, hot]));
  if (samples.some(({ errors }) => Object.keys(errors).length > 0)) throw new Error('some requests have failed');
}

/** Throws if this machine cannot run the plan. */
function planOf({ size = TIMES_MEMORY * totalmem(), value, connections, seconds }: LargeOptions, data: string): Plan {
  if (process.platform !== 'linux') throw new Error('large runs only on Linux');
  if (value === 0) throw new Error('--value must be at least 1');
  const keys = Math.ceil(size / value);
  if (keys < KEYS_MIN) throw new Error(`--size must hold at least ${KEYS_MIN} values of ${count(value)} bytes`);
  const { bavail, bsize } = statfsSync(data);
  const [free, needed] = [bavail * bsize, DISK.factor * keys * (value + DISK.bytesPerKey) + DISK.reserveBytes];
  if (free >= needed) return { keys, value, connections, seconds };
  const problem = `${readableSize(size)} of values need ${readableSize(needed)} of disk space`;
  throw new Error(`${problem}, but ${data} has ${readableSize(free)} free: lower --size, or give another --data`);
}

/** Fails before the load, rather than after it. */
async function expectEviction(folder: string): Promise<void> {
  writeFileSync(join(folder, 'probe'), 'probe');
  await evict(folder).catch((cause) => {
    throw new Error('cannot drop files from the page cache: large needs the dd of GNU coreutils', { cause });
  });
}

function size(text: string): number {
  const bytes = parseBytes(text);
  if (bytes === undefined) throw new InvalidArgumentError(`Expected ${SIZE_FORMS}.`);
  return bytes;
}
