/** The files that a step depends on. Its result stands for as long as they are unchanged. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import type { Step } from './stages.ts';

export const EVIDENCE = 'docs/inside/evidence.md';

const BUILD = ['package.json', 'package-lock.json', 'tsconfig.json', 'cluster.yaml', 'deploy/build.mjs'];
const isProduct = (path: string): boolean =>
  BUILD.includes(path) || (/^(src\/(?!ui\/)|bench\/(?!results\/))/.test(path) && !path.endsWith('.test.ts'));
/** The gate writes the page. The suites decide which steps there are, but not what a step does. */
const IGNORED = [EVIDENCE, 'test/tiers/suites.ts'];

/** A snapshot of a clone's files, committed or not. */
export class Inputs {
  private readonly contents: ReadonlyMap<string, Buffer>;
  private readonly product: string;

  constructor(root: string) {
    const list = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
    const paths = execFileSync('git', list, { cwd: root, encoding: 'utf8' })
      .split('\0')
      .filter((path) => path !== '' && !IGNORED.includes(path) && existsSync(join(root, path)));
    this.contents = new Map(paths.map((path) => [path, readFileSync(join(root, path))]));
    this.product = this.hash('', paths.filter(isProduct));
  }

  /** Hexadecimal. It changes with the step's command, with its tests, and with the product outside the web UI. */
  fingerprint({ args, tests }: Step): string {
    const paths = new Set([...this.contents.keys()].filter((path) => tests.some((prefix) => path.startsWith(prefix))));
    // The loop also visits the paths that it adds.
    for (const path of paths) for (const named of this.namedBy(path)) paths.add(named);
    return this.hash(`${this.product} ${args.join(' ')}`, [...paths]);
  }

  /** The files that a script has in quotes: its imports, the programs that it starts, and the pages that it reads. */
  private namedBy(script: string): readonly string[] {
    if (isProduct(script) || !/\.(ts|mjs)$/.test(script)) return [];
    return (String(this.contents.get(script)).match(/(?<=')[\w./-]+\.\w+(?=')/g) ?? [])
      .flatMap((name) => [name, posix.join(posix.dirname(script), name)])
      .map((path) => path.replace(/^dist\//, '').replace(/\.js$/, '.ts'))
      .filter((path) => this.contents.has(path));
  }

  private hash(prefix: string, paths: readonly string[]): string {
    const hash = createHash('sha256').update(prefix);
    for (const path of paths.toSorted()) hash.update(`\0${path}\0`).update(this.contents.get(path) ?? '');
    return hash.digest('hex').slice(0, 16);
  }
}
