import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { afterAll, describe, expect, it } from 'vitest';
import { closingLine, slowest, tooLong } from './closing-line.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
// Within node_modules, so that the files written here find vitest.
const folder = mkdtempSync(join(ROOT, 'node_modules', '.closing-line-'));
afterAll(() => rmSync(folder, { recursive: true }));

function lastLine(output: string): string | undefined {
  return output.trimEnd().split('\n').at(-1);
}

/** Runs vitest with our reporter on test files of these contents. */
function runTests(name: string, files: readonly string[], options = {}) {
  const root = join(folder, name);
  mkdirSync(root);
  files.forEach((text, index) => {
    writeFileSync(join(root, `${index}.test.js`), `import { describe, expect, it, beforeAll } from 'vitest';\n${text}`);
  });
  const reporter = pathToFileURL(join(ROOT, 'dist/test/support/closing-line.js')).href;
  const config = `import { ClosingLine } from '${reporter}';
    const reporters = ['default', new ClosingLine(${JSON.stringify(options)})];
    const tags = [{ name: 'vectors' }];
    export default { test: { include: ['*.test.js'], exclude: [], maxWorkers: 1, tags, reporters } };`;
  writeFileSync(join(root, 'vitest.config.js'), config);
  const vitest = join(ROOT, 'node_modules/vitest/vitest.mjs');
  return spawnSync(process.execPath, [vitest, 'run', '--root', root], {
    encoding: 'utf8',
    env: { ...process.env, NO_COLOR: '1', FORCE_COLOR: undefined },
  });
}

describe('the closing line', () => {
  it('names what was skipped only where something was', () => {
    expect(closingLine({ passed: 3, failed: 0, skipped: 0 })).toBe('3 passed, 0 failed');
    expect(closingLine({ passed: 3, failed: 1, skipped: 2 })).toBe('3 passed, 1 failed, 2 skipped');
  });

  it('comes after the ten slowest files, longest first', () => {
    const files = Array.from({ length: 12 }, (_, i) => ({ path: `${i}.test.ts`, ms: 100 * i }));
    const lines = slowest(files);
    expect(lines).toHaveLength(11);
    expect([lines[1], lines[10]]).toEqual(['    1.1 11.test.ts', '    0.2 2.test.ts']);
    expect(slowest(files.slice(0, 1))).toEqual([]);
  });

  it('comes after the files that are too long for a quick run', () => {
    const files = [4999, 5001, 9000].map((ms) => ({ path: `${ms}.test.ts`, ms }));
    expect(tooLong(files).slice(1)).toEqual(['    9.0 9000.test.ts', '    5.0 5001.test.ts']);
    expect(tooLong(files.slice(0, 1))).toEqual([]);
  });

  it('is the last line of a run, after the summary', () => {
    const { stdout, status } = runTests('sound', ["it('a', () => {}); it.skip('b', () => {});"]);
    expect({ status, last: lastLine(stdout) }).toEqual({ status: 0, last: '1 passed, 0 failed, 1 skipped' });
    expect(stdout).toMatch(/Tests +1 passed.*\nsuite \w*: \d+ s\n/s);
  });

  it('counts skipped tests as failed where skips are forbidden, except those that need vectors', () => {
    const file = `it('a', () => {}); it.skip('b', () => {}); it('c', ({ skip }) => skip());
      describe.skip('d', { tags: 'vectors' }, () => it('e', () => {}));`;
    const { stdout, status } = runTests('skips', [file], { forbidsSkips: true });
    expect(status).toBe(1);
    expect(stdout).toMatch(/^skipped, .*:\n +0\.test\.js: b\n +0\.test\.js: c\n1 passed, 2 failed, 1 skipped$/m);
  });

  it('includes an earlier run, and counts a file of both only once', () => {
    const options = { tallyFile: join(folder, 'tally.json') };
    runTests('earlier', ["it('a', () => {});", "it('b', () => {}); it.skip('c', () => {});"], options);
    const { stdout } = runTests('later', ["it('a', () => {}); it('d', () => {});"], options);
    expect(lastLine(stdout)).toBe('3 passed, 0 failed, 1 skipped');
  });

  it('counts failed tests, files that do not load, broken hooks and errors outside of tests', () => {
    const { stdout, status } = runTests('broken', [
      "it('a', () => {}); it('b', () => expect(1).toBe(2));",
      "throw new Error('no tests here');",
      "describe('s', () => { beforeAll(() => { throw new Error('hook'); }); it('c', () => {}); });",
      "it('d', async () => { void Promise.reject(new Error('nobody waits')); await new Promise(setImmediate); });",
    ]);
    expect({ status, last: lastLine(stdout) }).toEqual({ status: 1, last: '2 passed, 4 failed, 1 skipped' });
  });
});

describe('.ci/run', () => {
  /** Runs a copy with an installer that does nothing, and an `npm` that prints `output` and fails for these arguments. */
  function ciRun(failing: string, output: string) {
    const bin = mkdtempSync(join(folder, 'bin-'));
    const stub = (name: string, script: string) =>
      writeFileSync(join(bin, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    cpSync(join(ROOT, '.ci/run'), join(bin, '.ci/run'));
    stub('.ci/install', '');
    stub('npm', `printf '%b' "${output}"; [ "$*" != "${failing}" ]`);
    const env = { ...process.env, PATH: `${bin}${delimiter}${process.env.PATH ?? ''}` };
    const { status, stdout } = spawnSync(join(bin, '.ci/run'), { encoding: 'utf8', env });
    return { status, last: lastLine(stdout) };
  }

  it('ends with the tally and succeeds when everything passed', () => {
    const output = 'Tests 3 passed\\n3 passed, 0 failed, 1 skipped\\nnpm notice\\n';
    expect(ciRun('nothing', output)).toEqual({ status: 0, last: '3 passed, 0 failed, 1 skipped' });
  });

  it.each([
    ['tests fail', 'test', '3 passed, 1 failed\\n'],
    ['the runner fails though no test did', 'test', '3 passed, 0 failed\\n'],
    ['the runner hides a failure', 'nothing', '3 passed, 1 failed\\n'],
    ['there were no tests', 'nothing', '0 passed, 0 failed\\n'],
    ['the tests did not run to their end', 'nothing', 'all well\\n'],
    ['the checks fail', 'run check', '3 passed, 0 failed\\n'],
    ['only the longer run fails', 'run test:ci', '3 passed, 0 failed\\n'],
    ['the installation fails', 'ci', '3 passed, 0 failed\\n'],
  ])('fails when %s', (_, failing, output) => {
    expect(ciRun(failing, output).status).not.toBe(0);
  });
});
