import type { Command } from 'commander';
import { QuorateClient } from '../src/client/quorate-client.ts';
import { checkMachine } from './cluster/machine.ts';
import { ProcessMeter } from './cluster/process-meter.ts';
import { whole } from './command/options.ts';
import { ownTarget } from './command/target.ts';
import { machineText } from './report/method.ts';
import { formatTable, liveLine } from './report/table.ts';
import { count, digits } from './report/units.ts';

export function addDataTypes(bench: Command): void {
  bench
    .command('data-types')
    .description('what operations on a set and a counter cost, by their size: about a minute')
    .option('--operations <count>', 'of each measurement', whole(1, 1_000_000), 1000)
    .action(dataTypes);
}

const SIZES = [10, 1000, 10_000];
const BUCKET = 'bench-types';
const WORKERS = 16;
const WARM_UP = 2000;

/** Processor time, not a rate: what a node can take follows from it, and it says what a large key costs the others. */
async function dataTypes({ operations }: { readonly operations: number }): Promise<void> {
  const where = await checkMachine();
  const { cluster } = await ownTarget({});
  const rows = await cluster.during(async () => {
    const client = new QuorateClient(cluster.urls);
    const measured: (readonly string[])[] = [];
    // The first round warms the nodes up.
    for (const size of [WARM_UP, ...SIZES]) {
      liveLine(`a set and a counter of ${count(size)}`);
      const [set, counter] = [client.set(BUCKET, `set-${size}`), client.counter(BUCKET, `counter-${size}`)];
      await set.add(Array.from({ length: size }, (_, i) => `member ${i}`));
      await atOnce(size, () => counter.increment());
      const costOf = async (operate: (index: number) => Promise<unknown>): Promise<string> => {
        const meter = new ProcessMeter(cluster.pids);
        await atOnce(operations, operate);
        return digits((meter.used()?.cpuUs ?? Number.NaN) / operations / 1000);
      };
      const member = (i: number): string => `member ${i % size}`;
      measured.push([
        count(size),
        await costOf((i) => (i % 2 === 0 ? set.remove(member(i)) : set.add(member(i - 1)))),
        await costOf(() => set.get({ r: 1 })),
        await costOf(() => counter.increment()),
        await costOf(() => counter.get({ r: 1 })),
      ]);
    }
    return measured.slice(1);
  });
  liveLine('');
  const head = ['members, or increments remembered', 'set: add, remove', 'get', 'counter: increment', 'get'];
  const setup = '3 nodes, n=3, w=2, r=1: processor time of all nodes for one operation, in ms';
  const table = formatTable({ rows: [head, ...rows], words: 1 });
  process.stdout.write(`${machineText(where)}\n${setup}\n\n${table}`);
}

/** By several clients. */
async function atOnce(times: number, operate: (index: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < times) await operate(next++);
  };
  await Promise.all(Array.from({ length: WORKERS }, worker));
}
