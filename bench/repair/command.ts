import { option, partOf, positive, several } from '../command/options.ts';
import { USUAL_PER_S } from '../command/runner.ts';
import { jsonOption, scenario } from '../command/scenario.ts';
import { formatTable } from '../report/table.ts';
import { count, digits, NOT_MEASURED, rangeText, times } from '../report/units.ts';
import { median } from '../statistics.ts';
import { type P99, p99Cells } from './foreground.ts';
import { type Findings, measureRepair, PARTS, type RepairOptions } from './measure-repair.ts';
import { PARTITIONS } from './writes.ts';

export const addRepair = scenario<RepairOptions>({
  name: 'repair',
  description: 'resync a node that has missed --keys writes; dot-log and comparison need at least 8 MB of them',
  defaults: { keys: 100_000, value: 100, seconds: 8 },
  options: [
    option('--part <part>', `${PARTS.join(', ')}; again for more (default: all)`, several(partOf(PARTS))),
    option('--longest <seconds>', 'of load while a node is repaired', positive, 120),
    jsonOption(),
  ],
  takesS: ({ part = PARTS, keys, seconds }) => part.length * (seconds + 15 + (2 * keys) / USUAL_PER_S),
  async measure(runner, options) {
    const { keys, value } = options;
    const data = await measureRepair(runner, options);
    // The other figures depend on the machine; this one does not.
    if (data.deletion?.left.some(({ objects }) => objects > 0)) process.exitCode = 1;
    const setup = `3 nodes, n=3, ${PARTITIONS} partitions, ${keys} keys, ${value}-byte values, durability flush`;
    return { setup, table: formatFindings(data), data };
  },
});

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

export function formatReturns(returns: readonly Return[]): string {
  // The middle window: a moment in which the machine had other work must not count as calm.
  const middle = (of: P99): number => median(returns.map((one) => one.calm[of]));
  const calm = { putP99Ms: middle('putP99Ms'), getP99Ms: middle('getP99Ms') };
  const none = (length: number): readonly string[] => Array.from({ length }, () => NOT_MEASURED);
  const kib = (bytes: number): string => count(bytes / 1024);
  const quietCells = (quiet: NonNullable<Return['quiet']>): readonly string[] => [
    ...[digits(quiet.healedS), kib(quiet.differingBytes), kib(quiet.hintBytes + quiet.exchangeBytes)],
    ...[times(quiet.timesDiffering), count(quiet.hints)],
  ];
  const errors = returns.reduce((sum, one) => sum + one.calm.errors, 0);
  const quietHead = ['no load', 'differed', 'moved', '×differed', 'hints'];
  const head = ['', 'PUT', '×calm', 'GET', '×calm', 'errors', 'healed', ...quietHead];
  const calmRow = ['calm', ...p99Cells(calm, calm), count(errors), ...none(6)];
  const rows = returns.map(({ name, busy, busyHealedS, quiet }) => {
    const healed = busyHealedS === undefined ? `> ${digits(busy.seconds)}` : digits(busyHealedS);
    return [name, ...p99Cells(busy, calm), count(busy.errors), healed, ...(quiet ? quietCells(quiet) : none(5))];
  });
  // Where these differ much, the machine had other work, and the ratios say little.
  const rangeOf = (of: P99): string => {
    const all = returns.map((one) => one.calm[of]);
    // Two digits, like the row of calm.
    return rangeText(all, []);
  };
  return `A node comes back: what clients feel until it is repaired, and what moves
PUT, GET: p99 in ms under the same load each time, and against calm; healed: s until nothing differed, with that load and without;
differed, moved: KiB, without the load; hints: keys of which there was one (the dot log and comparisons serve the others)
${formatTable({ rows: [head, calmRow, ...rows] })}calm is the middle one of windows before each return: PUT ${rangeOf('putP99Ms')}, GET ${rangeOf('getP99Ms')}\n`;
}
