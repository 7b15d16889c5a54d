/** Pages to look things up in, made of what the source says. `npm run reference` writes them anew. */
import type { Command } from 'commander';
import { Registry } from 'prom-client';
import { expect, it } from 'vitest';
import { allCommands } from '../src/cli/program.ts';
import { registerNodeMetrics } from '../src/node/node-metrics.ts';
import { HttpMetrics } from '../src/server/http/http-metrics.ts';
import { RedisMetrics } from '../src/server/redis/metrics.ts';
import { InProcessCluster } from './support/in-process-cluster.ts';
import { declare, sectionsOf } from './tidy/declarations.ts';
import { projectFile } from './tidy/project-files.ts';

it('docs/reference/metrics.md has every metric with its help text', async () => {
  const cluster = new InProcessCluster({ nodes: 1 });
  await cluster.launch('n1');
  const registry = new Registry();
  new HttpMetrics(registry, () => ({
    inFlight: 0,
    limit: 0,
    bodyBytes: 0,
    withoutToken: 0,
    rejected: { requests: 0, late: 0, bodies: 0 },
  }));
  new RedisMetrics(registry, () => 0, { subscriptions: { count: 0, delivered: 0 }, dropped: 0 });
  registerNodeMetrics(registry, cluster.node('n1'), cluster.store('n1'), { lost: 0 });
  const metrics = registry.getMetricsAsArray().filter(({ name }) => name.startsWith('quorate_'));
  metrics.sort((one, other) => (one.name < other.name ? -1 : 1));
  await isPage('metrics', [
    '# Metrics',
    '`GET /metrics` returns these metrics. [Monitoring](../monitoring.md#metrics) has alerts for them. Those that end in `_total` are counters, which begin at 0 with each start. Metrics that begin with `process_` and `nodejs_` come from [prom-client](https://github.com/siimon/prom-client).',
    table(
      ['metric', 'meaning'],
      metrics.map(({ name, help }) => [code(name), help]),
    ),
  ]);
});

it('docs/reference/commands.md has every command with its options', async () => {
  const runNode = () => Promise.reject(new Error('no command runs here'));
  const program = allCommands({ runNode, version: '' }, () => runNode);
  const commands = program.commands.flatMap((command) => (command.commands.length > 0 ? command.commands : [command]));
  const shared = optionsOf(commands.find((command) => command.name() === 'ring')).slice(0, 3);
  const sections = commands.flatMap((command) => {
    const own = optionsOf(command).filter((option) => !shared.some((other) => `${other}` === `${option}`));
    const asksNode = own.length < command.options.length;
    return [
      `## ${command.parent === program ? '' : `${command.parent?.name()} `}${command.name()}`,
      `\`${synopsis(command)}\`: ${command.description()}.${asksNode ? ' Calls a node.' : ''}`,
      ...(own.length === 0 ? [] : [table(['option', 'meaning'], own)]),
    ];
  });
  await isPage('commands', [
    '# Commands',
    '`quorate COMMAND --help` prints the same. The [exit codes](exit-codes.md) have a page of their own.',
    'Commands that call a node accept these options:',
    table(['option', 'meaning'], shared),
    ...sections,
  ]);
});

/** The blocks of both pages. The tests check these, since `-u` writes the files only afterwards. */
function clientPages() {
  const exports = projectFile('dist/src/quorate.d.ts').text.matchAll(
    /export (?:type )?\{([^}]*)\} from '\.\/(.+)\.ts';/g,
  );
  const exported = [...exports].flatMap(([, names = '', file]) =>
    Array.from(names.replace(/\btype /g, '').matchAll(/\w+/g), ([name]) => ({ name, file: `dist/src/${file}.d.ts` })),
  );
  // The placeholder keeps the client's base class, and the types that only it mentions, for the second page.
  const found = new Map([['ClusterAdmin', '']]);
  const client = 'dist/src/client/quorate-client.d.ts';
  for (const name of ['ReadOptions', 'ReadResult', 'PutOptions', 'QuorateClient']) declare(name, client, found);
  for (const { name, file } of exported) if (!file.includes('admin')) declare(name, file, found);
  found.delete('ClusterAdmin');
  const { QuorateClient = '', ...others } = Object.fromEntries(found);
  const ofClient = [QuorateClient, ...Object.values(others)];
  declare('ClusterAdmin', client, found);
  for (const { name, file } of exported) declare(name, file, found);
  // No method of the client returns these: `quorate api` prints them.
  declare('HintsView', 'dist/src/admin/api.d.ts', found);
  declare('SyncView', 'dist/src/admin/sync-view.d.ts', found);
  const ofPrograms = [
    '# The client for Node',
    'The exports of the package `quorate`: methods, options and results, as TypeScript declares them. [Clients](../clients.md#node) has examples. `ClusterAdmin` is in the [reference for operators](operators.md).',
    ...sectionsOf(ofClient),
  ];
  const operators = [
    '# The client for operators',
    "The [client](client.md)'s methods that manage a cluster. The [HTTP interface](../http-operators.md) returns the same views as JSON.",
    ...sectionsOf([...found.values()].slice(ofClient.length)),
  ];
  return { client: ofPrograms, operators };
}

const PAGES = clientPages();
type Page = keyof typeof PAGES;

it.each<Page>(['client', 'operators'])('docs/reference/%s.md has the types that programs get', (page) =>
  isPage(page, PAGES[page]),
);

/** TypeScript's and Node's own types that have no value of the same name. */
const BUILT_IN =
  `ArrayBufferLike ArrayBufferView AsyncGenerator Awaited ErrorOptions Exclude Extract Iterable NoInfer Omit
  Partial Pick Readonly ReadonlyMap ReadonlySet Record Required ReturnType`.split(/\s+/);

it.each<[Page, readonly string[]]>([
  ['client', ['ClusterAdmin']],
  ['operators', declaredIn(codeOf('client'))],
])('docs/reference/%s.md declares every type that it uses', (page, elsewhere) => {
  const text = codeOf(page);
  const parameters = text.matchAll(
    /(?:infer |\[|\b(?:[a-z]\w*|(?:type|class|interface) \w+)<)([A-Z]\w*)(?= extends| in| =|[>)\]])/g,
  );
  const known = [...BUILT_IN, ...elsewhere, ...declaredIn(text), ...Array.from(parameters, ([, name]) => name)];
  const used = new Set(text.match(/\b[A-Z]\w+/g));
  expect(used.size).toBeGreaterThan(20);
  expect([...used].filter((name) => !known.includes(name) && !(name in globalThis))).toEqual([]);
});

it.each<[Page, string, string]>([
  ['client', 'QuorateClient', 'quorate-client'],
  ['client', 'Bucket', 'admin/bucket'],
  ['client', 'Collection', 'values/collection'],
  ['operators', 'ClusterAdmin', 'admin/cluster-admin'],
])('docs/reference/%s.md has a heading for each method of %s', (page, owner, file) => {
  const source = projectFile(`src/client/${file}.ts`).text.split(`class ${owner} `)[1]?.split('\n}\n')[0] ?? '';
  const methods = Array.from(source.matchAll(/^ {2}(?:async )?\*?(?!constructor)(\w+)[<(]/gm), ([, name]) => name);
  const headings = PAGES[page].join('\n').matchAll(new RegExp(`^### ${owner}\\.(\\w+)$`, 'gm'));
  expect(methods).not.toEqual([]);
  expect(Array.from(headings, ([, name]) => name)).toEqual([...new Set(methods)]);
});

/** The code of a page, without comments and strings. */
function codeOf(page: Page): string {
  const blocks = PAGES[page].filter((block) => block.startsWith('```'));
  return blocks.join('\n').replace(/\/\*[\s\S]*?\*\/|'.*?'|".*?"/g, '');
}

function declaredIn(text: string): readonly string[] {
  return Array.from(text.matchAll(/^(?:abstract )?(?:class|interface|type|const) (\w+)/gm), ([, name = '']) => name);
}

/** Compares the page with these blocks, or with `-u` writes it. */
async function isPage(name: string, [title = '', ...blocks]: readonly string[]): Promise<void> {
  const note = '<!-- `npm run reference` writes this page: change the source. -->';
  await expect(`${[title, note, ...blocks].join('\n\n')}\n`).toMatchFileSnapshot(`../docs/reference/${name}.md`);
}

const code = (text: string): string => `\`${text}\``;

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n');
}

function synopsis(command: Command): string {
  const args = command.registeredArguments.map((one) => {
    const name = `${one.name()}${one.variadic ? '...' : ''}`;
    return one.required ? `<${name}>` : `[${name}]`;
  });
  const parent = command.parent?.parent ? [command.parent.name()] : [];
  return ['quorate', ...parent, command.name(), ...args].join(' ');
}

function optionsOf(command: Command | undefined): readonly (readonly [string, string])[] {
  return (command?.options ?? []).map(({ flags, description, argChoices, defaultValue, defaultValueDescription }) => {
    const choices = argChoices === undefined ? '' : ` (${argChoices.join(', ')})`;
    const fallback = defaultValue === undefined ? '' : `. Default: ${defaultValueDescription ?? String(defaultValue)}`;
    return [code(flags), `${description}${choices}${fallback}`] as const;
  });
}
