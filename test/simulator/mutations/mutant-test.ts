/** Runs a file of ordinary tests against a broken product. */
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = new URL(import.meta.url.endsWith('.ts') ? '../../../' : '../../../../', import.meta.url);
const RUN_MS_MAX = 600_000;

/** A compiled file below `dist/src`, with the text that replaces it. */
export interface BrokenFile {
  readonly file: string;
  readonly text: string;
}

interface TestResult {
  readonly title: string;
  readonly status: string;
  readonly failureMessages: readonly string[];
}

interface VitestReport {
  readonly numTotalTests: number;
  readonly testResults: readonly { readonly assertionResults: readonly TestResult[] }[];
}

/** The tests that fail. Throws if none has run: a file that does not load has found nothing. */
export async function failingTests(test: string, broken?: BrokenFile): Promise<readonly TestResult[]> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-mutant-'));
  try {
    const [mutant, report] = [join(folder, 'mutant.json'), join(folder, 'report.json')];
    if (broken !== undefined) await writeFile(mutant, JSON.stringify(asSource(broken)));
    await runVitest([test, '--reporter=json', `--outputFile=${report}`], broken === undefined ? '' : mutant);
    const { numTotalTests, testResults }: VitestReport = JSON.parse(await readFile(report, 'utf8'));
    if (numTotalTests === 0) throw new Error(`no test of ${test} has run`);
    const results = testResults.flatMap(({ assertionResults }) => assertionResults);
    return results.filter(({ status }) => status === 'failed');
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** Tests load the sources, so the compiled text takes the place of its source (`test/support/typescript-hooks.mjs`). */
const asSource = ({ file, text }: BrokenFile) => ({
  url: new URL(`src/${file.replace(/\.js$/, '.ts')}`, ROOT).href,
  source: text.replace(/(from ['"]\.[^'"]*)\.js(?=['"])/g, '$1.ts'),
});

/** The report says which tests have failed, so the exit code is ignored. A run that takes too long leaves no report. */
function runVitest(args: readonly string[], mutant: string): Promise<void> {
  const command = ['node_modules/vitest/vitest.mjs', 'run', '--mode=all', '--bail=1', ...args];
  const options = { cwd: fileURLToPath(ROOT), env: { ...process.env, QUORATE_MUTANT: mutant }, timeout: RUN_MS_MAX };
  return new Promise((resolve, reject) =>
    execFile(process.execPath, command, options, (error) =>
      error?.killed ? reject(new Error(`${args[0]} did not end within ${RUN_MS_MAX / 1000} s`)) : resolve(),
    ),
  );
}
