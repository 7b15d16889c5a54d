/** Where a result comes from: the command, and the code that ran it. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { productVersion } from '../../src/platform/system/product-version.ts';

/** The folder of package.json, seen from the compiled file. */
export const PACKAGE_ROOT = fileURLToPath(new URL('../../../', import.meta.url));

/** Returns the fields that all reports begin with. In a clone, the version has the commit: "0.1.0 (1a2b3c4d)". */
export function newOrigin() {
  const version = existsSync(`${PACKAGE_ROOT}.git`)
    ? `${productVersion()} (${commitOf(PACKAGE_ROOT)})`
    : productVersion();
  return { format: 1, date: new Date().toISOString(), command: commandOf(process.argv.slice(2)), version } as const;
}

/** Leaves out the file for the report, which says nothing about what was measured. */
export function commandOf(args: readonly string[]): string {
  const isOutput = (i: number): boolean => args[i] === '--json';
  const kept = args.filter((arg, i) => !isOutput(i) && !isOutput(i - 1) && !arg.startsWith('--json='));
  return ['quorate bench', ...kept].join(' ');
}

/**
 * Returns the commit of a clone, with `-dirty` if it has uncommitted changes. Results and pages do not count, because
 * writing one report would otherwise mark the next.
 */
export function commitOf(clone: string): string {
  const git = (...args: string[]): string =>
    execFileSync('git', args, { cwd: clone, encoding: 'utf8', stdio: 'pipe' }).trim();
  try {
    const changes = git('status', '--porcelain', '--untracked-files=no', '--', ':!bench/results', ':!docs', ':!*.md');
    return `${git('rev-parse', '--short=8', 'HEAD')}${changes === '' ? '' : '-dirty'}`;
  } catch {
    // An unpacked archive of the sources has no history.
    return 'unknown';
  }
}
