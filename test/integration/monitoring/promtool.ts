/** Runs Prometheus' own checker on the files of deploy/. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { stringify } from 'yaml';
import { projectFile } from '../../tidy/project-files.ts';

/** `.ci/install promtool` fills this folder. */
const env = { ...process.env, PATH: `${resolve('.cache/promtool')}${delimiter}${process.env.PATH}` };

export const HAS_PROMTOOL = spawnSync('promtool', ['--version'], { env }).status === 0;

/** Runs in a folder with `files` and copies of those for Prometheus. Errors: the output of a run that fails. */
export function promtool(args: readonly string[], files: Readonly<Record<string, string>>): string {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-promtool-'));
  try {
    for (const name of ['prometheus.yaml', 'prometheus-alerts.yaml'])
      writeFileSync(join(cwd, name), projectFile(`deploy/${name}`).text);
    for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
    const { status, stdout, stderr } = spawnSync('promtool', args, { cwd, env, encoding: 'utf8' });
    if (status !== 0) throw new Error(stdout + stderr);
    return stdout;
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

/** The values of each series, one a minute, in promtool's notation: `0x4 1+1x2` is five times 0, and then 1, 2, 3. */
export type Series = Readonly<Record<string, string>>;

/** Runs `promtool test rules`. `checks` has its `alert_rule_test` or `promql_expr_test`. */
export function testRules(series: Series, checks: object): string {
  const input = Object.entries(series).map(([name, values]) => ({ series: name, values }));
  const tests = [{ interval: '1m', input_series: input, ...checks }];
  const file = stringify({ rule_files: ['prometheus-alerts.yaml'], tests }, { aliasDuplicateObjects: false });
  return promtool(['test', 'rules', 'test.yaml'], { 'test.yaml': file });
}

/** A check that `query` returns one sample with each of these labels, whatever its value. */
export function returns(query: string, minute: number, labels: readonly string[]): object {
  const samples = labels.map((one) => ({ labels: one, value: 1 }));
  return { expr: `(${query}) ^ 0`, eval_time: `${minute}m`, exp_samples: samples };
}
