import { existsSync } from 'node:fs';
import { open, readFile, unlink, writeFile } from 'node:fs/promises';
import type { z } from 'zod';
import { type BenchReport, benchReport } from './bench-report.ts';
import { printable } from './table.ts';

export const parseReport = (json: string, file: string): BenchReport => parseAs(benchReport, json, file);

/** Throws where the text is no report. The message, which goes to a terminal, names the file and the place in it. */
export function parseAs<T>(schema: z.ZodType<T>, json: string, file: string): T {
  const refusal = (why: string): Error => new Error(printable(`${file}: ${why}`));
  let data: unknown;
  try {
    data = JSON.parse(json);
  } catch (error) {
    throw refusal(`not JSON: ${error}`);
  }
  const result = schema.safeParse(data);
  if (result.success) return result.data;
  const [first, ...others] = result.error.issues;
  const steps = first?.path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${String(step)}`)) ?? [];
  const place = steps.join('').replace(/^\./, '') || 'the whole';
  throw refusal(`${place}: ${first?.message}${others.length === 0 ? '' : ` (and ${others.length} more)`}`);
}

export const readReport = async (file: string): Promise<BenchReport> => parseReport(await readFile(file, 'utf8'), file);

export const writeReport = (file: string, report: BenchReport): Promise<void> => writeFile(file, jsonReport(report));

/** Indented, but for lists of nothing but numbers, which stay on their line. */
export function jsonReport(report: object): string {
  const indented = JSON.stringify(report, null, 1);
  return `${indented.replace(/\[\s+(-?[\d.e+-]+(?:,\s+-?[\d.e+-]+)*)\s+\]/g, (list) => list.replace(/\s+/g, ''))}\n`;
}

/** Rejects before a measurement if its report could not be written. Leaves the file as it is, or absent. */
export async function expectWritable(file: string | undefined): Promise<void> {
  if (file === undefined) return;
  const isThere = existsSync(file);
  await (await open(file, isThere ? 'r+' : 'wx')).close();
  if (!isThere) await unlink(file);
}
