import type { Transfer } from '../admin/api.ts';
import { groupedBy, sum } from '../core/lists.ts';
import { readableDuration } from '../core/text/readable-duration.ts';
import { readableSize } from '../core/text/readable-size.ts';

export interface Progress {
  readonly done: number;
  /** May be an estimate. */
  readonly total: number;
  /** 0 if it is unknown. */
  readonly perSecond: number;
}

/** `[######..................] 25%, 1.0GiB of 4.0GiB, 10MiB/s, 5 min left`. `figure` formats an amount. */
export function progressText(
  { done, total, perSecond }: Progress,
  withBar: boolean,
  figure: (amount: number) => string,
): string {
  const part = total === 0 ? 0 : Math.min(1, done / total);
  const figures = [
    `${withBar ? `${progressBar(part)} ` : ''}${Math.floor(part * 100)}%`,
    `${figure(done)} of ${figure(total)}`,
    ...(perSecond === 0
      ? []
      : [
          `${figure(perSecond)}/s`,
          `${readableDuration(1000 * Math.ceil(Math.max(0, total - done) / perSecond))} left`,
        ]),
  ];
  return figures.join(', ');
}

/** Describes the progress of work without a known total: `1,234,567 keys, 45,000/s`. */
export function rateText(keys: number, seconds: number): string {
  return `${readableCount(keys)} keys, ${readableCount(keys / seconds)}/s`;
}

/** One line for each member that fetches or drops replicas, and one for each reason why some of them are waiting. */
export function progressLines(transfers: readonly Transfer[], withBars: boolean): readonly string[] {
  const arriving = transfersBy(transfers, ({ to }) => to);
  const leaving = transfersBy(transfers, ({ from, to }) => (to === null ? from : null));
  return [
    ...arriving.flatMap(([to, replicas]) => [arrivalLine(to, replicas, withBars), ...waitLines(replicas)]),
    ...leaving.flatMap(([from, replicas]) => [`${from} gives up ${counted(replicas)}`, ...waitLines(replicas)]),
  ];
}

function arrivalLine(to: string, replicas: readonly Transfer[], withBars: boolean): string {
  const bytes = {
    done: sum(replicas.map((replica) => replica.doneBytes)),
    total: sum(replicas.map((replica) => replica.bytes ?? replica.doneBytes)),
    perSecond: sum(replicas.map((replica) => replica.bytesPerSecond)),
  };
  const progress = bytes.total === 0 ? '' : `: ${progressText(bytes, withBars, readableSize)}`;
  return `${to} fetches ${counted(replicas)}${progress}`;
}

function waitLines(replicas: readonly Transfer[]): readonly string[] {
  const waiting = transfersBy(replicas, ({ waitsFor }) => waitsFor);
  return waiting.map(([reason, { length }]) => `  ${length} ${length === 1 ? 'waits' : 'wait'} for ${reason}`);
}

function counted({ length }: readonly unknown[]): string {
  return `${length} ${length === 1 ? 'partition' : 'partitions'}`;
}

/** Leaves out the transfers whose group is null. */
function transfersBy(transfers: readonly Transfer[], groupOf: (transfer: Transfer) => string | null) {
  return [...groupedBy(transfers, groupOf)].filter((group): group is [string, Transfer[]] => group[0] !== null);
}

/** `1,234,567`. */
export function readableCount(count: number): string {
  return Math.round(count).toLocaleString('en');
}

/** `1 key`, `1,234 keys`. */
export function countOf(count: number, thing: string): string {
  return `${readableCount(count)} ${thing}${count === 1 ? '' : 's'}`;
}

const BAR_CELLS = 24;

export function progressBar(part: number): string {
  const full = Math.floor(part * BAR_CELLS);
  return `[${'#'.repeat(full)}${'.'.repeat(BAR_CELLS - full)}]`;
}
