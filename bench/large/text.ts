import { readableDuration } from '../../src/core/text/readable-duration.ts';
import { readableSize } from '../../src/core/text/readable-size.ts';
import type { Sample } from '../report/bench-report.ts';
import { formatTable } from '../report/table.ts';
import { count, digits, duration, NOT_MEASURED, perSecond, supported } from '../report/units.ts';
import { type Loaded, QUIET_WITHIN_S, type Restarted, type Row } from './stages.ts';

export function loadedText(found: Loaded): string {
  const { idle, rows, loadS, firstTenthPerS, lastTenthPerS, retries, folderBytes, memoryBytes } = found;
  return `p99 of the hot key while idle: ${readableDuration(idle.p99Ms)}
${tableOf(rows)}load: ${perSecond(firstTenthPerS)} in the first tenth, ${perSecond(lastTenthPerS)} in the last; retried: ${failuresText(retries)}
after ${duration(loadS)}: ${bytes(folderBytes)} on disk, ${bytes(memoryBytes)} of memory\n`;
}

export function restartedText({ readyS, startReadBytes, backgroundBytesPerS, rows }: Restarted): string {
  const warnings = [
    warning('read', backgroundBytesPerS),
    ...rows.map((row) => warning('wrote', row.backgroundBytesPerS)),
  ];
  return `ready after ${digits(readyS)} s, with ${bytes(startReadBytes)} read
${tableOf(rows)}${warnings.join('')}`;
}

function warning(verb: string, bytesPerS: number): string {
  if (bytesPerS === 0) return '';
  return `warning: after ${duration(QUIET_WITHIN_S)} without requests, the store still ${verb} ${bytes(bytesPerS)}/s, which distorts the rows\n`;
}

function tableOf(rows: readonly Row[]): string {
  const head = ['', 'connections', 'op/s', 'p50 ms', 'p99 ms', 'hot p99 ms', 'read/op', 'written/op', 'memory'];
  const cells = rows.map(({ name, connections, uniform, hot, readBytes, writtenBytes, memoryBytes }) => [
    ...[name, count(connections), supported(uniform.operationsPerS)],
    ...[uniform.p50Ms, uniform.p99Ms, hot.p99Ms].map((ms) => supported(ms)),
    ...[readBytes, writtenBytes, memoryBytes].map(bytes),
    ...[uniform.errors, hot.errors].map(failuresText),
  ]);
  return formatTable({ rows: [[...head, 'errors', 'hot errors'], ...cells] });
}

const bytes = (value: number | undefined): string => (value === undefined ? NOT_MEASURED : readableSize(value));

const failuresText = (failures: Sample['errors']): string =>
  Array.from(Object.entries(failures), ([why, times]) => `${count(times)} (${why})`).join(', ') || '0';
