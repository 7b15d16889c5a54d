import { writeFileSync } from 'node:fs';
import type { Command } from 'commander';
import { checkMachine } from '../cluster/machine.ts';
import { partOf, positive, several, whole } from '../command/options.ts';
import { machineText } from '../report/method.ts';
import { formatTable, liveLine } from '../report/table.ts';
import { count, digits, NOT_MEASURED, times } from '../report/units.ts';
import { median } from '../statistics.ts';
import type { Latency } from './foreground.ts';
import { type Findings, measureRepair, PARTS, type RepairOptions } from './measure-repair.ts';
import { PARTITIONS } from './writes.ts';

export function addRepair(bench: Command): void {
  bench
    .command('repair')
    .description('what it takes to make owners equal again, in clusters of three nodes that own all keys: ten minutes')
    .option(
      '--part <part>',
      `what to measure; again for more (default: all): ${PARTS.join(', ')}`,
      several(partOf(PARTS)),
    )
    .option('--keys <count>', 'written while the node is away', whole(1, 100_000_000), 100_000)
    .option('--value <bytes>', 'size of a value', whole(1, 1_048_576), 100)
    .option('--seconds <seconds>', 'of load in each calm window', positive('--seconds'), 8)
    .option('--longest <seconds>', 'of load while a node is repaired', positive('--longest'), 120)
    .option('--json <file>', 'where all figures go')
    .addHelpText(
      'after',
      '\n--keys 2000 --value 4000 --seconds 2 makes it small. Of fewer bytes there is room for hints of all that is missed,\nand dot-log and comparison have nothing of their own to show.',
    )
    .action(repair);
}

async function repair(options: RepairOptions): Promise<void> {
  const { keys, value, json } = options;
  const where = machineText(await checkMachine());
  const setup = `3 nodes, n=3, ${PARTITIONS} partitions, ${keys} keys, ${value}-byte values, durability flush`;
  const findings = await measureRepair(options);
  liveLine('');
  process.stdout.write(
    `${where}\n${setup}; the load generator runs on the same machine\n\n${formatFindings(findings)}`,
  );
  const date = new Date().toISOString().slice(0, 10);
  if (json !== undefined)
    writeFileSync(json, `${JSON.stringify({ machine: where, setup, date, ...findings }, null, 2)}\n`);
  // The other figures depend on the machine; this one does not.
  if (findings.deletion?.left.some(({ objects }) => objects > 0)) process.exitCode = 1;
}

type Return = Findings['returns'][number];

function formatFindings({ atRest, returns, deletion }: Findings): string {
  const tables: string[] = [];
  if (atRest !== undefined) {
    const rows = [['partitions', 'rounds seen', 'bytes a round'], Object.values(atRest).map(count)];
    tables.push(`At rest: what two nodes tell each other in a round of anti-entropy\n${formatTable({ rows })}`);
  }
  if (deletion !== undefined) {
    const { keys, healedS, left } = deletion;
    const rows = left.map(({ node, objects, residues }) => [node, count(objects), count(residues)]);
    const title = `Deletes: ${keys} keys written and deleted, a node away for half of it; healed in ${healedS} s; what is left`;
    tables.push(`${title}\n${formatTable({ rows: [['node', 'objects', 'residues'], ...rows] })}`);
  }
  return [...tables, ...(returns.length === 0 ? [] : [formatReturns(returns)])].join('\n');
}

type P99 = 'putP99Ms' | 'getP99Ms';

function formatReturns(returns: readonly Return[]): string {
  // The middle window: a moment in which the machine had other work must not count as calm.
  const calm = (of: P99): number => median(returns.map((one) => one.calm[of]));
  const cells = (one: Pick<Latency, P99 | 'errors'>): readonly string[] => [
    ...[digits(one.putP99Ms), times(one.putP99Ms / calm('putP99Ms'))],
    ...[digits(one.getP99Ms), times(one.getP99Ms / calm('getP99Ms')), count(one.errors)],
  ];
  const none = (length: number): readonly string[] => Array.from({ length }, () => NOT_MEASURED);
  const kib = (bytes: number): string => count(bytes / 1024);
  const quietCells = (quiet: NonNullable<Return['quiet']>): readonly string[] => [
    ...[digits(quiet.healedS), kib(quiet.differingBytes), kib(quiet.hintBytes + quiet.exchangeBytes)],
    ...[times(quiet.timesDiffering), count(quiet.hints)],
  ];
  const errors = returns.reduce((sum, one) => sum + one.calm.errors, 0);
  const head = [
    '',
    'PUT',
    '×calm',
    'GET',
    '×calm',
    'errors',
    'healed',
    'no load',
    'differed',
    'moved',
    '×differed',
    'hints',
  ];
  const calmRow = ['calm', ...cells({ putP99Ms: calm('putP99Ms'), getP99Ms: calm('getP99Ms'), errors }), ...none(6)];
  const rows = returns.map(({ name, busy, busyHealedS, quiet }) => {
    const healed = busyHealedS === undefined ? `> ${digits(busy.seconds)}` : digits(busyHealedS);
    return [name, ...cells(busy), healed, ...(quiet === undefined ? none(5) : quietCells(quiet))];
  });
  // Where these differ much, the machine had other work, and the ratios say little.
  const rangeOf = (of: P99): string => {
    const all = returns.map((one) => one.calm[of]);
    return `${digits(Math.min(...all))} to ${digits(Math.max(...all))}`;
  };
  return `A node comes back: what clients feel until it is repaired, and what moves
PUT, GET: p99 in ms under the same load each time, and against calm; healed: s until nothing differed, with that load and without;
differed, moved: KiB, without the load; hints: keys of which there was one (the dot log and comparisons serve the others)
${formatTable({ rows: [head, calmRow, ...rows] })}calm is the middle one of windows before each return: PUT ${rangeOf('putP99Ms')}, GET ${rangeOf('getP99Ms')}\n`;
}
