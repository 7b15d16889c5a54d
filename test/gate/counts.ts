/** How a program that the gate runs tells it what it has covered. */
import { writeFileSync } from 'node:fs';

/** By what is counted, such as `tests` or `seeds`. */
export type Counts = Readonly<Record<string, number>>;

/** Writes the file that the gate names in `GATE_COUNTS_FILE`. Does nothing outside the gate. */
export function reportCounts(counts: Counts): void {
  const file = process.env.GATE_COUNTS_FILE;
  if (file !== undefined) writeFileSync(file, JSON.stringify(counts));
}
