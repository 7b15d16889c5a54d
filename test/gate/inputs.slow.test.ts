import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Inputs } from './inputs.ts';
import type { Step } from './stages.ts';

const FILES = {
  'src/main.ts': `/** One. */
    import { type Size } from './effects.ts';
    export const limits = {
      // Two.
      bytes: 1 as number,
      text: \`
        // Three.
      \`,
    };
    /*! Four. */\n`,
  'src/script.lua': '-- Five.\nreturn 1',
  'src/ui/page.tsx': '/** Six. */ export const page = <p>Seven.</p>;',
  'test/store.ts': "import '../bench/table.ts';\n// Eight.\nrun('test/program.js');",
  'test/program.ts': 'program();',
  'test/other.ts': 'other();',
  'bench/run.ts': "import './table.ts'; start('bench/server.js'); write('README.md', 'bench/results/a.json');",
  'bench/table.ts': '/** Nine. */ table();',
  'bench/server.ts': 'serve();',
  'bench/results/a.json': '"Ten."',
  'README.md': 'Eleven.',
  'docs/example.mjs': '// Twelve.',
};
const STEPS: Readonly<Record<string, Step>> = {
  store: { args: [], tests: ['test/store.ts'] },
  bench: { args: [], tests: ['bench/run.ts'] },
  package: { args: [], tests: [], checksTypes: true },
  manual: { args: [], tests: ['docs/'] },
  ui: { args: [], tests: ['src/ui/'] },
};
const ALL = Object.keys(STEPS);

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'quorate-inputs-test-'));
  execFileSync('git', ['init', '--quiet', root]);
  for (const [path, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
});
afterEach(() => rmSync(root, { recursive: true }));

it.each<[string, keyof typeof FILES, string, string, readonly string[]]>([
  ['a comment', 'src/main.ts', 'One.', 'Now in\n * two lines.', []],
  ['a comment in an object', 'src/main.ts', 'Two.', 'Other.', []],
  ['a legal comment', 'src/main.ts', 'Four.', 'Other.', []],
  ['a comment of the web UI', 'src/ui/page.tsx', 'Six.', 'Other.', []],
  ['a comment that names a file', 'test/store.ts', 'Eight.', "See 'test/other.ts'.", []],
  ['a comment of the benchmark', 'bench/table.ts', 'Nine.', 'Other.', []],
  ['a type', 'src/main.ts', 'as number', 'as 1', ['package']],
  ['a value', 'src/main.ts', '1 as', '2 as', ALL],
  ['a string that looks like a comment', 'src/main.ts', 'Three.', 'Other.', ALL],
  ['an import that only has effects', 'src/main.ts', 'import { type Size }', 'import type { Size }', ALL],
  ['code that no longer compiles', 'src/main.ts', 'export const', 'export const const', ALL],
  ['a comment in Lua', 'src/script.lua', 'Five.', 'Other.', ALL],
  ['text of the web UI', 'src/ui/page.tsx', 'Seven.', 'Other.', ['ui']],
  ['a program that a test starts', 'test/program.ts', 'program', 'other', ['store']],
  ['a program that the benchmark starts', 'bench/server.ts', 'serve', 'other', ['bench']],
  ['a part of the benchmark that a test imports', 'bench/table.ts', 'table', 'other', ['store', 'bench']],
  ['a report of the benchmark', 'bench/results/a.json', 'Ten.', 'Other.', []],
  ['a page that the benchmark writes', 'README.md', 'Eleven.', 'Other.', []],
  ['a comment of an example', 'docs/example.mjs', 'Twelve.', 'Other.', ['manual']],
])('a change of %s voids only the steps that depend on it', (_, path, from, to, voided) => {
  const before = new Inputs(root);
  const text = readFileSync(join(root, path), 'utf8');
  expect(text).toContain(from);
  writeFileSync(join(root, path), text.replace(from, to));
  const after = new Inputs(root);
  const changed = Object.entries(STEPS).filter(([, step]) => before.fingerprint(step) !== after.fingerprint(step));
  expect(changed.map(([name]) => name)).toEqual(voided);
});
