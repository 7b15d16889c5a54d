/** The rules that Biome cannot check. Each is also tried on a small file that breaks it. */
import { spawnSync } from 'node:child_process';
import { posix } from 'node:path';
import { describe, expect, it } from 'vitest';
import { SETTING_PATHS } from '../src/platform/config/cluster-config.ts';
import { LIMIT_SETTINGS, TIMEOUT_SETTINGS } from '../src/platform/config/settings.ts';
import { ERROR_CODES } from '../src/platform/contracts/errors.ts';
import {
  brokenLinks,
  citedRules,
  describedRules,
  earlierReleaseFindings,
  headersIn,
  lostPlaces,
  machineFindings,
  startingPath,
  undocumented,
  wrongDefaults,
} from './tidy/document-rules.ts';
import { layerFindings, PATH_PATTERNS, purityFindings } from './tidy/import-rules.ts';
import {
  documents,
  isProjectFile,
  isTest,
  projectFile,
  type SourceFile,
  typescriptFiles,
} from './tidy/project-files.ts';

const all = typescriptFiles('src');
const sources = all.filter(({ path }) => !isTest(path));
const everything = [...all, ...typescriptFiles('test'), ...typescriptFiles('bench')];
const http = projectFile('docs/http.md');
const configuration = projectFile('docs/configuration.md');

const TOP = [
  ...['src', 'bench', 'test', 'docs', 'deploy', 'README.md', 'CHANGELOG.md', 'LICENSE', 'cluster.yaml'],
  ...['package.json', 'package-lock.json', 'tsconfig.json', 'biome.json', 'knip.json', 'vitest.config.ts'],
];

const file = (path: string, text: string): SourceFile => ({ path, text });

describe('this repository', () => {
  it('has sources to look at', () => {
    expect(sources.length).toBeGreaterThan(30);
    expect(all.length).toBeGreaterThan(sources.length);
  });

  it('has no files at the top that belong nowhere', ({ skip }) => {
    const { status, stdout } = spawnSync('git', ['ls-files'], { encoding: 'utf8' });
    if (status !== 0) return skip();
    const top = new Set(stdout.split('\n').map((path) => path.split('/')[0] ?? ''));
    expect([...top].filter((name) => name !== '' && !name.startsWith('.') && !TOP.includes(name))).toEqual([]);
  });

  it('imports only from lower layers, so that the core knows no feature', () => {
    const bench = typescriptFiles('bench').filter(({ path }) => !isTest(path));
    expect(layerFindings([...sources, ...bench])).toEqual([]);
  });

  it('has pure rules and state machines', () => {
    expect(purityFindings(sources)).toEqual([]);
  });

  it('has files for every path by which a rule selects them', () => {
    expect(PATH_PATTERNS.filter((pattern) => !sources.some(({ path }) => pattern.test(path)))).toEqual([]);
  });

  it("has every folder and file that Biome's overrides name", () => {
    const { overrides } = JSON.parse(projectFile('biome.json').text) as { overrides: { includes: string[] }[] };
    const named = overrides
      .flatMap(({ includes }) => includes)
      .map((glob) => glob.replace(/^!|\*.*/g, ''))
      .flatMap((path) => {
        const [braces = '', names = ''] = /\{(.*)\}/.exec(path) ?? [];
        return names.split(',').map((name) => path.replace(braces, name));
      });
    expect(named).toContain('src/replication/');
    expect(named.filter((path) => !isProjectFile(path))).toEqual([]);
  });

  it('knows nothing of the machine it was written on', () => {
    const settings = ['cluster.yaml', 'package.json', 'package-lock.json'].map(projectFile);
    expect(machineFindings([...all, ...documents(), ...settings])).toEqual([]);
  });

  it('links only to what is there', () => {
    expect(brokenLinks(documents(), isProjectFile)).toEqual([]);
  });

  it('never calls the program through npx, which would offer to download another package of that name', () => {
    const naming = documents().filter(({ text }) => /\bnpx\s+quorate\b/.test(text));
    expect(naming.map(({ path }) => path)).toEqual([]);
  });

  it('has a README of at most 1,000 words', () => {
    expect(projectFile('README.md').text.match(/\S+/g)?.length).toBeLessThanOrEqual(1000);
  });

  it('has every page in the index of the manual', () => {
    const { text } = projectFile('docs/README.md');
    const pages = documents().map(({ path }) => posix.relative('docs', path));
    expect(pages.filter((page) => !text.includes(`](${page})`))).toEqual(['README.md']);
  });

  it('begins the manual with a path of at most 8,000 words', () => {
    const index = projectFile('docs/README.md');
    const words = startingPath(index, projectFile).map((text) => text.match(/\S+/g)?.length ?? 0);
    expect(Math.min(...words)).toBeGreaterThan(50);
    expect(words.reduce((sum, count) => sum + count)).toBeLessThanOrEqual(8000);
  });

  it('names only places in the code that are there', () => {
    expect(lostPlaces(documents(), (path) => projectFile(path).text)).toEqual([]);
  });

  it('quotes the first test of the write machine in the life of a PUT', () => {
    const tests = projectFile('src/replication/coordinator/write/write-machine.test.ts').text;
    const page = projectFile('docs/inside/architecture.md').text;
    const [, transcript = ''] = /^ {2}it\(.*?\n(.*?)^ {2}\}\);$/ms.exec(tests) ?? [];
    const [, quoted] = /^## Life of a PUT$.*?^```ts\n(.*?)^```$/ms.exec(page) ?? [];
    expect(quoted).toBe(transcript.replace(/^ {4}/gm, ''));
  });

  it('keeps earlier releases out of the manual', () => {
    expect(earlierReleaseFindings(documents(), projectFile('CHANGELOG.md'))).toEqual([]);
  });

  it('describes every rule that the code cites', () => {
    const described = describedRules(projectFile('docs/inside/rules.md'));
    expect(citedRules(everything).filter((rule) => !described.includes(rule))).toEqual([]);
  });

  it('describes every error code', () => {
    expect(undocumented(http, 'error code', ERROR_CODES)).toEqual([]);
  });

  it('describes every setting of cluster.yaml', () => {
    expect(undocumented(configuration, 'setting', SETTING_PATHS)).toEqual([]);
  });

  it('names the default of every limit and time-out', () => {
    expect(wrongDefaults(configuration, 'limits', LIMIT_SETTINGS)).toEqual([]);
    expect(wrongDefaults(configuration, 'timeouts', TIMEOUT_SETTINGS)).toEqual([]);
  });

  it('describes every header of the contract', () => {
    const own = sources
      .filter(({ path }) => path.startsWith('src/server/http/'))
      .flatMap(({ text }) => headersIn(text));
    expect(own).toContain('Quorate-Quorum');
    const bothPages = file(http.path, http.text + projectFile('docs/http-operators.md').text);
    expect(undocumented(bothPages, 'header', [...new Set(own)])).toEqual([]);
  });
});

describe('the rule of layers', () => {
  it.each([
    ['core/ has no dependencies', 'src/core/ring/a.ts', 'node:fs'],
    ['features/collections is not below core/ring', 'src/core/ring/a.ts', '../../features/collections/b.ts'],
    [
      'features/feeds is not below replication/coordinator',
      'src/replication/coordinator/a.ts',
      '../../features/feeds/b.ts',
    ],
    ['server/redis is not below admin', 'src/admin/a.ts', '../server/redis/b.ts'],
    ['core/ring is not below core/raft', 'src/core/raft/a.ts', '../ring/b.ts'],
    ['core/causality is not below core', 'src/core/a.ts', './causality/b.ts'],
    ['bench/load is not below bench/stores', 'bench/stores/a.ts', '../load/b.ts'],
    ['bench/load is not below cli', 'src/cli/a.ts', '../../bench/load/b.ts'],
    ['a server does not import the client', 'src/server/http/a.ts', '../../client/b.ts'],
    ['use src/platform/encoding/message-pack.ts', 'src/storage/a.ts', 'msgpackr'],
    ['it is not part of the product', 'src/storage/a.ts', './store.test.ts'],
    ['it is not part of the product', 'src/cli/a.ts', '../../test/a.ts'],
  ])('%s', (reason, path, specifier) => {
    for (const form of ["import '%';", "import type {\n  X,\n} from '%';", "export * from '%';", "f(import('%'));"])
      expect(layerFindings([file(path, form.replace('%', specifier))])).toEqual([expect.stringContaining(reason)]);
  });

  it.each(['src/a.ts', 'src/new/a.ts', 'src/core/new/a.ts', 'src/features/new/a.ts'])(
    'wants a layer for %s',
    (path) => {
      expect(layerFindings([file(path, '')])).toHaveLength(1);
    },
  );
});

describe('the rule of purity', () => {
  it.each([
    "import { x } from '../../platform/contracts/ports.ts';",
    "import { type X, x } from '../../platform/rpc/calls.ts';",
    "import { x } from '../../replication/replica/replicas.ts';",
    "import { drive } from '../../replication/coordinator/driver/driver.ts';",
    'Promise.resolve();',
    'async () => 1;',
  ])('rejects %s', (code) => {
    const pure = ['src/core/a/b.ts', 'src/replication/coordinator/a/b-machine.ts', 'src/features/a/b-machine.ts'];
    const withCode = (path: string) => file(path, code.replace('../..', posix.relative(posix.dirname(path), 'src')));
    expect(purityFindings(pure.map(withCode))).toHaveLength(pure.length);
    expect(purityFindings([withCode('src/replication/coordinator/a/b-channels.ts')])).toEqual([]);
  });
});

describe('the rule against traces of one machine', () => {
  it.each([
    '/work/project/src',
    'see /root/x',
    '"/tmp/data"',
    '(/home/ann/x)',
    'https://registry.internal.example/x',
    'npm.corp.example',
  ])('refuse the trace %s', (text) => {
    expect(machineFindings([file('README.md', text)])).toHaveLength(1);
  });

  it('let paths of our own be', () => {
    const text = 'dist/work/x, ./tmp/x, /v1/work/y, https://registry.npmjs.org/x, /var/lib/quorate, npm.js';
    expect(machineFindings([file('README.md', text)])).toEqual([]);
  });
});

describe('the rule of documents', () => {
  it('wants each name in inline code, alone or with a value', () => {
    const text = 'bad-key and `bad-keys`; `r` / `w=2`, `Quorate-Quorum: r=2/2`\n```\nbad-context\n```';
    expect(
      undocumented(file('docs/a.md', text), 'code', ['bad-key', 'bad-context', 'r', 'w', 'Quorate-Quorum']),
    ).toEqual(['docs/a.md: code `bad-key` is not described', 'docs/a.md: code `bad-context` is not described']);
  });

  it('wants the default of a setting to be the true one', () => {
    const settings = { siblings: LIMIT_SETTINGS.siblings };
    const found = (text: string) => wrongDefaults(file('docs/a.md', text), 'limits', settings);
    expect(found('# Limits\n| `limits.siblings` | `32` | siblings |')).toEqual([]);
    expect(found('# Limits\n| `limits.siblings` | `16` | siblings |')).toHaveLength(1);
    expect(found('')).toHaveLength(1);
  });

  it('wants links to lead somewhere, from the folder of the page', () => {
    const page = file(
      'docs/a.md',
      '# A: `b`\n[b](b.md#part) [c](../c.md) [d](https://example.org/d#e) [e](e.md) [f](#a-b) [g](#b) [h](b.md#old)',
    );
    const other = file('docs/b.md', '<a id="old"></a>\n\n# B\n```\n# part\n```');
    expect(brokenLinks([page, other], (path) => ['docs/a.md', 'docs/b.md', 'c.md'].includes(path))).toEqual([
      'docs/a.md: links to b.md#part, which is not there',
      'docs/a.md: links to e.md, which is not there',
      'docs/a.md: links to #b, which is not there',
    ]);
  });

  it('wants a place in the code to be there, with its name', () => {
    const page = file('docs/a.md', '`src/a.ts` `src/a.ts#run` `src/a.ts#walk` `src/b.ts`');
    expect(lostPlaces([page], (path) => (path === 'src/a.ts' ? 'function run() {}' : ''))).toEqual([
      'docs/a.md: names `src/a.ts#walk`, which is not there',
      'docs/a.md: names `src/b.ts`, which is not there',
    ]);
  });

  it.each([
    ['docs/a.md', 'Unlike 0.1.0. Install quorate-0.1.0.tgz', 2],
    ['docs/a.md', 'Unlike 0.2.1', 1],
    ['docs/a.md', '0.3.0, etcd 3.4.16, 10.0.1.0 and 0.1.0.7', 0],
    ['docs/a.md', '<!-- bench:begin -->\n0.1.0\n<!-- bench:end -->\n0.1.0', 1],
    ['docs/upgrade.md', 'From 0.1.0', 0],
  ])('finds earlier releases in %s: %j', (path, text, found) => {
    const changelog = file('CHANGELOG.md', '## 0.3.0 - unreleased\n\n## 0.2.1 - 2020-01-01');
    expect(earlierReleaseFindings([file(path, text)], changelog)).toHaveLength(found);
  });

  it('finds the rules that are cited, and those that a page describes', () => {
    const texts = ['/** (rules one-merge,\n * no-leases) */', "{ rule: 'unique-dots' }", 'a rule for read-only keys'];
    expect(citedRules(texts.map((text) => file('src/a.ts', text)))).toEqual(['no-leases', 'one-merge', 'unique-dots']);
    expect(describedRules(file('docs/a.md', '| rule |\n|---|\n| `c-d` | |\n| `a-b` | `e-f` |'))).toEqual([
      'a-b',
      'c-d',
    ]);
  });

  it('finds the headers that the code spells out', () => {
    expect(headersIn("h('Quorate-Epoch', `Causal-Context`, 'Quorate-Meta-'); // Quorate-Nothing")).toEqual([
      'Quorate-Epoch',
      'Causal-Context',
    ]);
  });
});
