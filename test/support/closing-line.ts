import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { Reporter, SerializedError, TestCase, TestModule } from 'vitest/node';
import { VECTORS_TAG } from './vectors.ts';

/** What a run came to. A test file that could not be loaded, and an error outside of any test, count as failed. */
export interface Tally {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

interface TimedFile {
  readonly path: string;
  readonly ms: number;
}

interface ClosingOptions {
  /** Names only the files that are too long for `npm test`, instead of the slowest. */
  readonly isQuick?: boolean;
  /** Counts a skipped test as failed, unless it needs other projects' vectors. */
  readonly forbidsSkips?: boolean;
  /** Runs that share this file count the test files of earlier ones too, each as it ran last. */
  readonly tallyFile?: string | undefined;
}

const SLOWEST = 10;
const TOO_LONG = 3;
/** For one file of a quick run. */
const QUICK_MS_MAX = 5000;

/**
 * Ends a run with the time and the slowest files of each suite, any forbidden skips, and the line `N passed, N failed`
 * (with `, N skipped` if there are any), alone and without colours.
 */
export class ClosingLine implements Reporter {
  /** By the name of the suite: when its first file began, and when its latest one ended. */
  private readonly spans = new Map<string, { readonly startMs: number; endMs: number }>();

  constructor(private readonly options: ClosingOptions = {}) {}

  onTestModuleQueued({ project }: TestModule): void {
    const nowMs = performance.now();
    if (!this.spans.has(project.name)) this.spans.set(project.name, { startMs: nowMs, endMs: nowMs });
  }

  onTestModuleEnd({ project }: TestModule): void {
    const span = this.spans.get(project.name);
    if (span !== undefined) span.endMs = performance.now();
  }

  onTestRunEnd(modules: readonly TestModule[], unhandledErrors: readonly SerializedError[]): void {
    const tests = modules.flatMap((module) => [...module.children.allTests()]);
    const forbidden = this.options.forbidsSkips ? tests.filter(isForbiddenSkip) : [];
    const own = Object.fromEntries(modules.map((module) => [module.relativeModuleId, tallyOf(module, forbidden)]));
    const { tallyFile } = this.options;
    const tallies = Object.values(tallyFile === undefined ? own : mergeInto(tallyFile, own));
    const sum = (state: keyof Tally): number => tallies.reduce((total, tally) => total + tally[state], 0);
    const lines = [
      ...this.timeLines(modules),
      ...forbiddenSkipLines(forbidden),
      closingLine({ passed: sum('passed'), failed: sum('failed') + unhandledErrors.length, skipped: sum('skipped') }),
    ];
    if (forbidden.length > 0) process.exitCode = 1;
    process.stdout.write(`${lines.join('\n')}\n`);
  }

  private timeLines(modules: readonly TestModule[]): readonly string[] {
    return [...this.spans].flatMap(([suite, { startMs, endMs }]) => {
      const files = modules
        .filter(({ project }) => project.name === suite)
        .map((module) => ({ path: module.relativeModuleId, ms: module.diagnostic().duration }));
      if (this.options.isQuick) return tooLong(files);
      return [`suite ${suite}: ${Math.round((endMs - startMs) / 1000)} s`, ...slowest(files)];
    });
  }
}

/** Nothing for a single file: its time stands in the summary. */
export function slowest(files: readonly TimedFile[]): readonly string[] {
  return files.length < 2 ? [] : timesOf('the slowest files, in seconds:', files, SLOWEST);
}

export function tooLong(files: readonly TimedFile[]): readonly string[] {
  const found = files.filter(({ ms }) => ms > QUICK_MS_MAX);
  return files.length < 2 || found.length === 0
    ? []
    : timesOf('the slowest files over 5 s, which may need the suffix `.slow.test.ts`:', found, TOO_LONG);
}

function timesOf(title: string, files: readonly TimedFile[], count: number): readonly string[] {
  const longest = files.toSorted((a, b) => b.ms - a.ms).slice(0, count);
  return [title, ...longest.map(({ path, ms }) => `${(ms / 1000).toFixed(1).padStart(7)} ${path}`)];
}

function isForbiddenSkip(test: TestCase): boolean {
  return test.result().state === 'skipped' && !test.tags.includes(VECTORS_TAG);
}

function forbiddenSkipLines(tests: readonly TestCase[]): readonly string[] {
  const names = tests.map((test) => `        ${test.module.relativeModuleId}: ${test.fullName}`);
  return names.length === 0 ? [] : ['skipped, which counts as failed in CI:', ...names];
}

export function closingLine({ passed, failed, skipped }: Tally): string {
  return `${passed} passed, ${failed} failed${skipped === 0 ? '' : `, ${skipped} skipped`}`;
}

function mergeInto(file: string, byTestFile: Record<string, Tally>): Record<string, Tally> {
  const merged = { ...(existsSync(file) && JSON.parse(readFileSync(file, 'utf8'))), ...byTestFile };
  writeFileSync(file, JSON.stringify(merged));
  return merged;
}

function tallyOf(module: TestModule, forbidden: readonly TestCase[]): Tally {
  const states = [...module.children.allTests()].map((test) =>
    forbidden.includes(test) ? 'failed' : test.result().state,
  );
  const count = (state: string) => states.filter((other) => other === state).length;
  // A test that is still pending when the run ends has not passed.
  return {
    passed: count('passed'),
    failed: count('failed') + count('pending') + errorsOutsideTests(module),
    skipped: count('skipped'),
  };
}

/** Errors of the file itself and of its suites' hooks. */
function errorsOutsideTests(module: TestModule): number {
  const suites = [...module.children.allSuites()];
  return module.errors().length + suites.reduce((sum, suite) => sum + suite.errors().length, 0);
}
