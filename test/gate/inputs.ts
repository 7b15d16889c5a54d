/** The files that a step depends on. Its result stands for as long as they are unchanged, apart from comments in code. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { transformSync } from 'esbuild';
import type { Step } from './stages.ts';

const BUILD = ['package.json', 'package-lock.json', 'tsconfig.json', 'cluster.yaml', 'deploy/build.mjs'];
const isProduct = (path: string): boolean =>
  BUILD.includes(path) || (/^src\/(?!ui\/)/.test(path) && !path.endsWith('.test.ts'));
/** The examples in `docs/` are text: the manual shows their comments. */
const isCode = (path: string): boolean => /\.(tsx?|mjs)$/.test(path) && !path.startsWith('docs/');
/** The page quotes the gate's results. The suites decide which steps there are, but not what a step does. */
const IGNORED = ['docs/inside/evidence.md', 'test/tiers/suites.ts'];
const COMMENT_LINES = /^\s*(\/\/|\/\*|\*).*\n/gm;

/** A snapshot of a clone's files, committed or not. */
export class Inputs {
  private readonly contents: ReadonlyMap<string, Buffer>;
  private readonly compiled = new Map<string, string>();
  private readonly product: string;

  constructor(root: string) {
    const list = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
    const paths = execFileSync('git', list, { cwd: root, encoding: 'utf8' })
      .split('\0')
      .filter((path) => path !== '' && !IGNORED.includes(path) && existsSync(join(root, path)));
    this.contents = new Map(paths.map((path) => [path, readFileSync(join(root, path))]));
    this.product = hash('', paths.filter(isProduct), this.effectOf);
  }

  /** Hexadecimal. It changes with the step's command, with its tests, and with the product outside the web UI. */
  fingerprint({ args, tests, checksTypes }: Step): string {
    const all = [...this.contents.keys()];
    const paths = new Set(all.filter((path) => tests.some((prefix) => path.startsWith(prefix))));
    // The loop also visits the paths that it adds.
    for (const path of paths) for (const named of this.namedBy(path)) paths.add(named);
    const product = checksTypes ? hash(this.product, all.filter(isProduct), this.withTypes) : this.product;
    return hash(`${product} ${args.join(' ')}`, [...paths], this.effectOf);
  }

  /** The files that a script has in quotes: its imports, the programs that it starts, and the pages that it reads. */
  private namedBy(script: string): readonly string[] {
    if (isProduct(script) || !isCode(script)) return [];
    const named = (String(this.effectOf(script)).match(/(?<=["'`])[\w./-]+\.\w+(?=["'`])/g) ?? [])
      .flatMap((name) => [name, posix.join(posix.dirname(script), name)])
      .map((path) => path.replace(/^dist\//, '').replace(/\.js$/, '.ts'))
      .filter((path) => this.contents.has(path));
    // The pages and reports that the benchmark names are its output.
    return script.startsWith('bench/') ? named.filter(isCode) : named;
  }

  /** Code as it runs, without comments, types and layout. Any other file as it is. */
  private readonly effectOf = (path: string): string | Buffer => {
    const content = this.contents.get(path) ?? '';
    if (!isCode(path)) return content;
    const code = this.compiled.get(path) ?? compile(path, String(content));
    this.compiled.set(path, code);
    return code;
  };

  /** Only in addition to {@link effectOf}, because a line of a string can look like a comment. */
  private readonly withTypes = (path: string): string => String(this.contents.get(path)).replace(COMMENT_LINES, '');
}

function compile(path: string, source: string): string {
  try {
    return transformSync(source, {
      loader: path.endsWith('.tsx') ? 'tsx' : 'ts',
      // esbuild keeps some comments unless it minifies.
      minifyWhitespace: true,
      legalComments: 'none',
      tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true, useDefineForClassFields: false } },
    }).code;
  } catch {
    // The build reports the error.
    return source;
  }
}

function hash(prefix: string, paths: readonly string[], contentOf: (path: string) => string | Buffer): string {
  const sum = createHash('sha256').update(prefix);
  for (const path of paths.toSorted()) sum.update(`\0${path}\0`).update(contentOf(path));
  return sum.digest('hex').slice(0, 16);
}
