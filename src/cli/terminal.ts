import { createInterface } from 'node:readline/promises';
import { FatalError } from '../platform/contracts/errors.ts';
import { writeNow } from '../platform/system/log-output.ts';
import { EXIT } from './exit-codes.ts';

/** Resolves once written; false if the reader has closed the output. Errors: FatalError if the disk is full. */
export function print(output: string | Uint8Array): Promise<boolean> {
  return new Promise((resolve, reject) => {
    process.stdout.write(output, (cause) => {
      if (!cause || isClosedPipe(cause)) resolve(!cause);
      else reject(new FatalError(`cannot write the output: ${cause.message}`, EXIT.error, { cause }));
    });
  });
}

/** Escapes control characters in untrusted text as `\u001b`, but only for a terminal, which would execute them. */
export function forTerminal(text: string, isTerminal = process.stdout.isTTY): string {
  if (!isTerminal) return text;
  return text.replace(/\p{Cc}/gu, (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

export function say(line: string): void {
  process.stderr.write(`quorate: ${line}\n`);
}

export const sayLogLine = (fields: object, message: string): void => say(`${message} ${JSON.stringify(fields)}`);

/** For a process that serves clients: drops the line if there is no reader. */
export function sayNonBlocking(line: string): void {
  writeNow(`quorate: ${line}\n`);
}

export async function confirm(question: string, output: NodeJS.WritableStream = process.stdout): Promise<boolean> {
  const lines = createInterface({ input: process.stdin, output });
  try {
    const closed = new Promise<string>((resolve) => lines.once('close', () => resolve('')));
    const answer = await Promise.race([lines.question(`${question} [y/N] `), closed]);
    return /^y(es)?$/i.test(answer.trim());
  } finally {
    lines.close();
  }
}

/** Errors: FatalError (2) if there is no terminal to ask. */
export async function confirmDeletion(what: string): Promise<boolean> {
  if (!process.stdin.isTTY) throw new FatalError(`this would delete ${what}: confirm with --yes`, EXIT.usage);
  const isConfirmed = await confirm(`Delete ${what}?`);
  if (!isConfirmed) say('nothing was deleted');
  return isConfirmed;
}

/** The command that a user of this installation types. npm adds the program to the path only of what it runs itself. */
export function ownCommand(): string {
  return process.env.npm_command === undefined ? 'quorate' : 'npx quorate';
}

export function table(rows: readonly (readonly (string | number)[])[]): string {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => String(row[column]).length)));
  const lines = rows.map((row) =>
    row
      .map((cell, column) => String(cell).padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  );
  return `${lines.join('\n')}\n`;
}

/** The minimum interval between updates: on a terminal, and elsewhere. */
const REDRAW_EVERY_MS = 100;
const SAY_EVERY_MS = 10_000;

/** Status lines on stderr that replace the previous ones. Without a terminal, they are printed one after the other. */
export class LiveLines {
  readonly isTerminal = process.stderr.isTTY;
  private readonly everyMs = this.isTerminal ? REDRAW_EVERY_MS : SAY_EVERY_MS;
  private height = 0;
  private shown = '';
  private nextMs: number;

  /** `isDelayed`: shows nothing for work that ends soon. */
  constructor({ isDelayed = false } = {}) {
    this.nextMs = isDelayed ? performance.now() + this.everyMs : 0;
  }

  /** Without lines, the work is over, and those on the terminal are cleared. */
  show(lines: readonly string[]): void {
    const text = lines.join('\n');
    if (text === this.shown || (text !== '' && performance.now() < this.nextMs)) return;
    if (this.isTerminal) this.redraw(lines);
    else for (const line of lines) say(line);
    this.shown = text;
    this.nextMs = performance.now() + this.everyMs;
  }

  /** Truncates the lines, because one that wraps or scrolls could not be cleared. */
  private redraw(lines: readonly string[]): void {
    // Some terminals report their size as 0, such as those of containers.
    const [columns, rows] = [process.stderr.columns || 80, process.stderr.rows || 24];
    const fitting = lines.slice(0, rows - 1).map((line) => `${line.slice(0, columns - 1)}\n`);
    const up = this.height === 0 ? '' : `\x1b[${this.height}A\x1b[J`;
    process.stderr.write(`${up}${fitting.join('')}`);
    this.height = fitting.length;
  }
}

/** Output errors would end the process. {@link print} reports those of stdout; those of stderr are lost. */
export function tolerateOutputErrors(): void {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {});
}

/** A reader that closes early (`| head`) is not an error, and neither is a closed terminal. */
export function isClosedPipe(error: Error): boolean {
  return 'code' in error && (error.code === 'EPIPE' || (error.code === 'EIO' && process.stdout.isTTY));
}
