import { formatTable } from '../report/table.ts';
import { count, digits, NOT_MEASURED } from '../report/units.ts';
import type { BucketKind } from './churned-bucket.ts';
import { type Growth, growthOf } from './growth.ts';
import type { Reading } from './readings.ts';

/** A column of the readings, and what is judged in the end. */
interface Figure {
  readonly name: string;
  /** The share by which it may grow between the last two thirds of the time. */
  readonly tolerance: number;
  of(reading: Reading): number;
}

/** Times also depend on what else the machine does. */
const [AMOUNT, TIME] = [0.05, 0.15];

const figuresOf = (kinds: readonly BucketKind[]): readonly Figure[] => [
  { name: 'memory MB', tolerance: AMOUNT, of: ({ memoryBytes }) => memoryBytes / 1e6 },
  { name: 'disk MB', tolerance: AMOUNT, of: ({ diskBytes }) => diskBytes / 1e6 },
  { name: 'objects', tolerance: AMOUNT, of: ({ objects }) => objects },
  ...kinds.map((kind, i) => ({
    name: `${kind} listing ms`,
    tolerance: TIME,
    of: ({ listingMs }: Reading) => listingMs[i] ?? Number.NaN,
  })),
  { name: 'server µs/op', tolerance: TIME, of: ({ cpuUsPerOperation }) => cpuUsPerOperation },
];

const cell = (value: number): string => (Number.isNaN(value) ? NOT_MEASURED : digits(value));

/** The names of the columns, and a reading below them. */
export function readingLines(kinds: readonly BucketKind[], reading: Reading, passedS: number): readonly string[] {
  const figures = figuresOf(kinds);
  const head = ['after       ', 'operations/s', ...figures.map(({ name }) => name), 'errors'];
  const cells = figures.map(({ of }) => cell(of(reading)));
  const row = [`${digits(passedS / 60)} min`, count(reading.operationsPerS), ...cells, count(reading.errors)];
  return formatTable({ rows: [head, row] })
    .trimEnd()
    .split('\n');
}

const VERDICTS: Readonly<Record<Growth['kind'], string>> = {
  steady: 'has stopped growing',
  growing: 'STILL GROWS',
  unknown: 'cannot be judged',
};

/** What can be said of each figure in the end. `failures`: what grows, or that nothing could be judged. */
export function verdictOn(
  kinds: readonly BucketKind[],
  readings: readonly Reading[],
): { readonly text: string; readonly failures: readonly string[] } {
  const all = figuresOf(kinds).map(({ name, tolerance, of }) => ({ name, ...growthOf(readings.map(of), tolerance) }));
  const rows = all.map(({ name, kind, before, after }) => [name, VERDICTS[kind], cell(before), cell(after)]);
  const text = formatTable({ rows: [['', '', 'second third', 'last third'], ...rows], words: 2 });
  if (all.every(({ kind }) => kind === 'unknown')) {
    const tooFew = `${readings.length} readings are too few: churn for longer`;
    return { text: `${text}${tooFew}\n`, failures: [tooFew] };
  }
  const growing = all.filter(({ kind }) => kind === 'growing');
  return {
    text,
    failures: growing.map(({ name, before, after }) => `${name} grew from ${cell(before)} to ${cell(after)}`),
  };
}
