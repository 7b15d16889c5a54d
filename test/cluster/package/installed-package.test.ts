/** What `npm pack` puts into the package, in a folder of its own: all that a user has after `npm install`. */
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify, stripVTControlCharacters } from 'node:util';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { Program } from '../../support/child-process.ts';
import { TestClient } from '../../support/redis-server.ts';
import { registryEnvironment } from '../../support/registry.ts';
import { stepsOf } from '../../tidy/document-rules.ts';
import { send } from '../support/http-request.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const npx = execFileSync('sh', ['-c', 'command -v npx'], { encoding: 'utf8' }).trim();
const folder = mkdtempSync(join(tmpdir(), 'quorate-installed-'));
const programs: Program[] = [];
const MANUAL_TESTS = stepsOf(readFileSync(join(root, 'docs/testing.md'), 'utf8')).files;

/** As `npm install` leaves it, but with the dependencies that are here: no registry is asked. */
beforeAll(() => {
  const pack = ['pack', '--ignore-scripts', '--silent', '--pack-destination', folder];
  const file = execFileSync('npm', pack, { cwd: root, encoding: 'utf8' }).trim();
  const modules = join(folder, 'node_modules');
  const program = join(modules, 'quorate/dist/src/main.js');
  mkdirSync(join(modules, 'quorate'), { recursive: true });
  mkdirSync(join(modules, '.bin'));
  execFileSync('tar', ['-xzf', join(folder, file), '-C', join(modules, 'quorate'), '--strip-components=1']);
  symlinkSync(join(root, 'node_modules'), join(modules, 'quorate/node_modules'));
  symlinkSync(program, join(modules, '.bin/quorate'));
  chmodSync(program, 0o755);
  symlinkSync(join(root, 'node_modules/vitest'), join(modules, 'vitest'));
  writeFileSync(join(folder, 'package.json'), '{}');
});

afterAll(async () => {
  for (const { child } of programs) child.kill('SIGTERM');
  await Promise.all(programs.map((program) => program.ended()));
  rmSync(folder, { recursive: true });
});

function quorate(...args: readonly string[]): Program {
  const program = new Program(npx, ['quorate', ...args], {}, folder);
  programs.push(program);
  return program;
}

/** Saves the tests of docs/testing.md in a project that has vitest, and expects all of them to pass. */
async function passesTheManualsTests(project: string): Promise<void> {
  for (const { name, text } of MANUAL_TESTS) writeFileSync(join(project, name), text);
  const vitest = new Program(join(project, 'node_modules/vitest/vitest.mjs'), ['run'], {}, project);
  const { code, stdout, stderr } = await vitest.finish();
  const output = stripVTControlCharacters(`${stdout}${stderr}`);
  expect(code, output).toBe(0);
  expect(output).toMatch(new RegExp(`Tests +${MANUAL_TESTS.length} passed`));
}

it('passes the tests of the manual, which have fewer than 20 lines', async () => {
  expect(MANUAL_TESTS.map(({ name }) => name)).toEqual(['outage.test.ts', 'merge.test.ts']);
  for (const { text } of MANUAL_TESTS) expect(text.trimEnd().split('\n').length).toBeLessThan(20);
  await passesTheManualsTests(folder);
});

// npm clones the last commit, builds it, and installs its dependencies: from its cache, as far as `npm ci` filled it.
it.runIf(existsSync(join(root, '.git')))(
  'passes them in an empty folder, installed from a git URL',
  { timeout: 900_000 },
  async ({ onTestFinished }) => {
    const project = mkdtempSync(join(tmpdir(), 'quorate-from-git-'));
    onTestFinished(() => rmSync(project, { recursive: true }));
    const commit = execFileSync('git', ['rev-parse', 'HEAD'], { cwd: root, encoding: 'utf8' }).trim();
    const { version } = JSON.parse(readFileSync(join(root, 'node_modules/vitest/package.json'), 'utf8'));
    const packages = [`git+${pathToFileURL(root)}#${commit}`, `vitest@${version}`];
    writeFileSync(join(project, 'package.json'), '{}');
    const options = { cwd: project, env: registryEnvironment() };
    await promisify(execFile)('npm', ['install', '--prefer-offline', '--no-audit', ...packages], options);
    await passesTheManualsTests(project);
    const program = `import { execFileSync } from 'node:child_process';
      import { startCluster } from 'quorate/testing';
      const cluster = await startCluster({ nodes: 1 });
      execFileSync('redis-cli', ['-p', new URL(cluster.urls[0]).port, 'EVAL', 'return 6 * 7', '0'], { stdio: 'inherit' });
      await cluster.stop();`;
    const lua = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], { cwd: project });
    expect(lua.stdout.trim()).toBe('42');
  },
);

const JEST_PACKAGES = ['jest@30.5.2', 'jest-environment-jsdom@30.5.2', '@happy-dom/jest-environment@21.0.4'];
const JEST_TEST = `const { ClientError, QuorateClient, UNCHANGED } = require('quorate');
  const { startCluster } = require('quorate/testing');
  test('stores values, and reports errors', async () => {
    const cluster = await startCluster();
    const { client } = cluster;
    const { signal } = new AbortController();
    try {
      await client.put('b', 'bytes', Buffer.from('v'));
      // Node's own functions return objects from outside of Jest's context.
      await client.put('b', 'json', { json: require('node:querystring').parse('a=1&a=2') }, { signal });
      await client.update('b', 'json', () => UNCHANGED);
      const [bytes, json] = await Promise.all([client.get('b', 'bytes'), client.get('b', 'json')]);
      expect([bytes.text(), json.json()]).toEqual(['v', { a: ['1', '2'] }]);
      const [read] = await client.batch('b', [{ op: 'get', key: 'bytes' }]);
      expect(read.text()).toBe('v');
      const feed = client.changes('b', { since: 'beginning', prefix: 'bytes', signal });
      for await (const event of feed) if (event.kind === 'change') break;
      expect(client).toBeInstanceOf(QuorateClient);
    } finally {
      await cluster.stop();
    }
    const error = await new QuorateClient(cluster.urls).put('b', 'k', 'v').catch((thrown) => thrown);
    expect(error).toBeInstanceOf(ClientError);
    expect(error).toBeInstanceOf(require('quorate/client-error').ClientError);
    expect([error.code, error.outcome]).toEqual(['unreachable', 'not_applied']);
  }, 120_000);`;

it('works in a default Jest project, and with its simulated browsers', { timeout: 300_000 }, async () => {
  // Modules that this project lacks are found in the folder above.
  const cwd = join(folder, 'jest');
  mkdirSync(cwd);
  writeFileSync(join(cwd, 'package.json'), '{}');
  const install = ['install', '--prefer-offline', '--no-audit', ...JEST_PACKAGES];
  await promisify(execFile)('npm', install, { cwd, env: registryEnvironment() });
  writeFileSync(join(cwd, 'store.test.js'), JEST_TEST);
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  for (const args of [[], ['--env=jsdom'], ['--env=@happy-dom/jest-environment']]) {
    const { code, stderr } = await new Program(join(cwd, 'node_modules/jest/bin/jest.js'), args, {}, cwd).finish();
    expect(code, `${args} ${stderr}`).toBe(0);
  }
});

it('recognises the errors and symbols of its other module format', () => {
  const program = `const cjs = require('./node_modules/quorate/dist/cjs/quorate.js');
    import('quorate').then((esm) => {
      const [one, other] = [cjs, esm].map(({ ClientError }) => new ClientError({ code: 'c', title: '', detail: '' }));
      class Own extends esm.ClientError {}
      console.log(one instanceof esm.ClientError, other instanceof cjs.ClientError, cjs.UNCHANGED === esm.UNCHANGED);
      console.log(other instanceof Own, new Error() instanceof esm.ClientError, null instanceof esm.ClientError);
    });`;
  const output = execFileSync(process.execPath, ['-e', program], { cwd: folder, encoding: 'utf8' });
  expect(stripVTControlCharacters(output)).toBe('true true true\nfalse false false\n');
});

it('has types for all entry points in CommonJS', () => {
  const program = `import type { QuorateClient } from 'quorate';
    import { ClientError } from 'quorate/client-error';
    import { startCluster } from 'quorate/testing';
    export const client: Promise<QuorateClient> = startCluster().then((cluster) => cluster.client);
    export const codeOf = (error: unknown): string => (error instanceof ClientError ? error.code : '');`;
  writeFileSync(join(folder, 'required.cts'), program);
  expect(typeCheck('node16', 'required.cts')).toEqual({ status: 0, stdout: '' });
});

function typeCheck(module: string, ...args: readonly string[]) {
  const types = ['--typeRoots', join(root, 'node_modules/@types')];
  const options = ['--strict', '--noEmit', '--module', module, '--target', 'es2022', ...types, ...args];
  const { status, stdout } = spawnSync(join(root, 'node_modules/.bin/tsc'), options, { cwd: folder, encoding: 'utf8' });
  return { status, stdout };
}

/** The client itself, pure modules, and what it needs to encode batches and to place keys. */
const CLIENT = [
  '/src/quorate.js',
  '/src/platform/contracts/errors.js',
  '/src/client/',
  '/src/core/',
  '/src/platform/encoding/',
  '/src/admin/quorums-view.js',
  '/src/platform/system/system-clock.js',
  '/src/platform/system/hash.js',
  '/node_modules/msgpackr/',
  '/node_modules/xxhash-wasm/',
];

it.each([
  ['quorate', CLIENT],
  ['quorate/testing', [...CLIENT, '/src/testing/', '/src/cli/']],
])('loads no code of the server for an import of %s', (name, allowed) => {
  const hooks = `import { writeSync } from 'node:fs';
    export const load = (url, context, next) => (writeSync(1, url + '\\n'), next(url, context));`;
  const program = `import { register } from 'node:module';
    register(${JSON.stringify(`data:text/javascript,${encodeURIComponent(hooks)}`)});
    await import('${name}');`;
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', program], { cwd: folder });
  const files = `${output}`.split('\n').filter((url) => url.startsWith('file:'));
  expect(files).toContainEqual(expect.stringContaining('/src/client/quorate-client.js'));
  expect(files.filter((url) => !allowed.some((part) => url.includes(part)))).toEqual([]);
});

it("has types with which the README's program and the manual's tests compile as strict TypeScript", () => {
  const { files } = stepsOf(readFileSync(join(root, 'README.md'), 'utf8'));
  expect(files.map(({ name }) => name)).toEqual(['first.mjs']);
  writeFileSync(join(folder, 'first.mts'), files[0]?.text ?? '');
  for (const { name, text } of MANUAL_TESTS) writeFileSync(join(folder, name.replace('.test.ts', '.mts')), text);
  // The declarations of vitest need the types of browsers and of optional packages.
  for (const args of [['first.mts'], ['--skipLibCheck', 'outage.mts', 'merge.mts']])
    expect(typeCheck('nodenext', ...args)).toEqual({ status: 0, stdout: '' });
});

it.each([
  ['lua-redis-wasm/LICENSE', 'server/redis/scripts/lua/vendor/LICENSE'],
  ['lua-redis-wasm/THIRD_PARTY_NOTICES.md', 'server/redis/scripts/lua/vendor/THIRD_PARTY_NOTICES.md'],
  ['diff/LICENSE', 'ui/page.js'],
  ['preact/LICENSE', 'ui/page.js'],
  ['uplot/LICENSE', 'ui/page.js'],
  ['uplot/LICENSE', 'ui/page.css'],
])('has %s in %s', (licence, path) => {
  const text = readFileSync(join(root, 'node_modules', licence), 'utf8').trim();
  expect(readFileSync(join(folder, 'node_modules/quorate/dist/src', path), 'utf8')).toContain(text);
});

it('starts calmly with npx, and all nodes end with it', async () => {
  const { code, stderr } = await quorate('init').finish();
  expect({ code, stderr }).toMatchObject({ code: 0, stderr: expect.stringContaining('`npx quorate start`') });
  const ports = await freePorts(6);
  const file = join(folder, 'cluster.yaml');
  let used = 0;
  writeFileSync(
    file,
    readFileSync(file, 'utf8').replace(/\b[89]08[123]\b/g, () => String(ports[used++])),
  );

  const cluster = quorate('start');
  for (const id of ['n1', 'n2', 'n3']) await cluster.until(new RegExp(`^ready ${id} `, 'm'));
  expect(cluster.stdout).toMatch(/^(ready n\d http:\S+\n){3}$/);
  expect(cluster.stderr).toMatch(/^quorate: stop with Ctrl-C or `kill \d+`\n/);
  expect(cluster.stderr).not.toMatch(/connect|"info"/);
  expect((await send(ports[0] ?? 0, '/v1/kv/b/k', { method: 'PUT', body: 'v' })).status).toBe(204);
  for (const file of ['', 'page.js', 'page.css']) expect((await send(ports[0] ?? 0, `/ui/${file}`)).status).toBe(200);
  expect(existsSync(join(folder, 'data/n3/log'))).toBe(true);
  const redis = new TestClient(ports[0] ?? 0);
  expect(await redis.ask(['EVAL', 'return struct.size("l")', '0'])).toBe(':8\r\n');
  redis.close();

  cluster.child.kill('SIGTERM');
  // The output pipes close only when the nodes have ended too.
  await cluster.ended();
  await expect(send(ports[0] ?? 0, '/healthz')).rejects.toThrow('ECONNREFUSED');
});
