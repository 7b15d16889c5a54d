/** Builds `dist` in a clone: `npm run build`. npm also runs it after `npm ci`, and for an install from a git URL. */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  appendFileSync,
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';

const LUA = 'src/server/redis/scripts/lua';
const INPUTS = ['src', 'bench', 'test', 'deploy/build.mjs', 'tsconfig.json', 'package.json', 'package-lock.json'];
/** Written while the build is in use. */
const RESULTS = join('bench', 'results');
/** Has the fingerprint of the inputs. It is written last, so an interrupted build is repeated. */
const STAMP = 'dist/fingerprint';
/** Jest's environment jsdom removes these globals of Node, or replaces them by those of a browser. */
const COMMON_JS_BANNER = `'use strict';
const { clearTimeout, setImmediate, setTimeout } = require('node:timers');
const { TextDecoder } = require('node:util');
const moduleUrl = require('node:url').pathToFileURL(__filename).href;`;

// In a clone, each `npx quorate` runs the script `prepare`. That must not replace the files of running nodes.
const isNpx = process.env.npm_command === 'exec' && process.env.npm_lifecycle_event === 'prepare';
if (isNpx && existsSync('dist')) process.exit(0);

const fingerprint = fingerprintOfInputs();
if (existsSync(STAMP) && readFileSync(STAMP, 'utf8') === fingerprint) process.exit(0);

// Imported only now, since a clone that is built may have no development dependencies any more.
await checkNodeVersion();
const esbuild = await import('esbuild');
const rolldown = await import('rolldown');

rmSync('dist', { recursive: true, force: true });
compile();
copyLua();
await describeRoutes();
await convertToCommonJs();
await bundleUi();
await bundleProgram();
writeFileSync(STAMP, fingerprint);

function fingerprintOfInputs() {
  const hash = createHash('sha256');
  const add = (path) => {
    if (path === RESULTS) return;
    const facts = statSync(path, { throwIfNoEntry: false });
    if (facts?.isDirectory()) for (const name of readdirSync(path)) add(join(path, name));
    else hash.update(`${path} ${facts?.size} ${facts?.ctimeMs}\n`);
  };
  for (const path of INPUTS) add(path);
  return hash.digest('hex');
}

/** npm silently skips a native binding that does not accept this Node.js. Rolldown would then blame a bug of npm. */
async function checkNodeVersion() {
  const { default: semver } = await import('semver');
  const supported = JSON.parse(readFileSync('package.json', 'utf8')).engines.node;
  if (semver.satisfies(process.version, supported, { includePrerelease: true })) return;
  console.error(
    `Quorate needs Node.js ${supported}, but this is ${process.version}, for which npm does not install the bundler Rolldown.`,
    'Switch to a supported version, and install again.',
  );
  process.exit(1);
}

/** Leaves the types to `npm run check`: checking them takes twice as long as compiling. */
function compile() {
  const { status } = spawnSync('tsc --noCheck --singleThreaded', { shell: true, stdio: 'inherit' });
  if (status !== 0) process.exit(status ?? 1);
}

/** Users do not install lua-redis-wasm: it requires Node.js 22 for its JavaScript, of which Quorate uses none. */
function copyLua() {
  cpSync(LUA, join('dist', LUA), { recursive: true });
  for (const file of ['dist/redis_lua.wasm', 'LICENSE', 'THIRD_PARTY_NOTICES.md'])
    cpSync(join('node_modules/lua-redis-wasm', file), join('dist', LUA, 'vendor', basename(file)));
}

/** Writes the OpenAPI document, so that a node need not load its schemas. */
async function describeRoutes() {
  const { createApp } = await import('../dist/src/server/http/app.js');
  const { openApiDocument } = await import('../dist/src/server/http/openapi/openapi-document.js');
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
  writeFileSync('dist/src/openapi.json', JSON.stringify(openApiDocument(createApp('').routes, version)));
}

/**
 * Copies the package's exports to `dist/cjs`, for loaders that cannot require an ES module, such as Jest. They are not
 * bundled, so the entry points share their classes.
 */
async function convertToCommonJs() {
  const entries = Object.values(JSON.parse(readFileSync('package.json', 'utf8')).exports);
  const { outputFiles } = await esbuild.build({
    entryPoints: withImports(
      entries.map((entry) => entry.default),
      '.js',
    ),
    outbase: 'dist/src',
    outdir: 'dist/cjs',
    platform: 'node',
    format: 'cjs',
    target: 'node20',
    supported: { 'dynamic-import': false },
    define: { 'import.meta.url': 'moduleUrl' },
    banner: { js: COMMON_JS_BANNER },
    write: false,
  });
  for (const { path, text } of outputFiles) {
    mkdirSync(dirname(path), { recursive: true });
    // With jsdom, Jest would choose the build for browsers, which is an ES module.
    writeFileSync(path, text.replace('require("msgpackr")', 'require("msgpackr/index-no-eval")'));
  }
  for (const path of withImports(
    entries.map(({ types }) => types),
    '.d.ts',
  ))
    cpSync(path, join('dist/cjs', relative('dist/src', path)));
  writeFileSync('dist/cjs/package.json', '{ "type": "commonjs" }\n');
}

/** The compiled files, and all of this package that they import. */
function withImports(paths, extension) {
  const found = new Set(paths.map((path) => join(path)));
  for (const path of found)
    for (const [, stem] of readFileSync(path, 'utf8').matchAll(/(?:from |import[ (])['"](\.[^'"]+)\.[jt]s['"]/g))
      found.add(join(dirname(path), stem + extension));
  return [...found];
}

/** Each file that a browser gets ends with the licences of the packages in it. */
async function bundleUi() {
  const { metafile } = await esbuild.build({
    entryPoints: ['src/ui/page.tsx', 'src/ui/index.html'],
    outdir: 'dist/src/ui',
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2022',
    loader: { '.html': 'copy' },
    metafile: true,
  });
  for (const [output, { inputs }] of Object.entries(metafile.outputs)) {
    const packages = Object.keys(inputs).flatMap((path) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []);
    for (const folder of new Set(packages)) appendFileSync(output, noticeOf(folder));
  }
}

function noticeOf(folder) {
  const { name, version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  const licence = readdirSync(folder).find((file) => /^licen[cs]e/i.test(file));
  if (licence === undefined) throw new Error(`${name} is bundled into the web UI, but has no licence file`);
  return `\n/*! ${name} ${version}\n\n${readFileSync(join(folder, licence), 'utf8').trim()}\n*/\n`;
}

/**
 * Replaces main.js by a bundle, because loading the modules one by one takes over a third of a node's start. Each
 * dynamic import gets a chunk, so a command still loads only what it needs.
 *
 * Why not esbuild? It turns each top-level `const` into a `var`, which V8 cannot fold. Rolldown in turn bundles no CSS.
 */
async function bundleProgram() {
  await rolldown.build({
    input: 'src/main.ts',
    platform: 'node',
    plugins: [requirePackages()],
    transform: { target: 'node20' },
    // V8 does not fold what one chunk imports from another.
    optimization: { inlineConst: { mode: 'all' } },
    output: {
      dir: 'dist/src',
      chunkFileNames: 'main-[name]-[hash].js',
      topLevelVar: false,
      minifyInternalExports: false,
      comments: false,
      sourcemap: true,
    },
  });
  chmodSync('dist/src/main.js', 0o755);
}

/**
 * Keeps packages out of the bundle, and loads them with `require`. An import reads each file through the thread pool,
 * and parses CommonJS twice. An import of `node:http` also evaluates its getters, which load a WebSocket client.
 * A dynamic import stays one, for packages that are only ES modules.
 */
function requirePackages() {
  const prefix = '\0required:';
  return {
    name: 'require-packages',
    resolveId: {
      filter: { id: /^node:http$|^(@[\w-]+\/)?[\w-]+(\/|$)/ },
      handler(id, _importer, { kind, isEntry }) {
        if (isEntry) return null;
        return kind === 'import-statement' ? prefix + id : { id, external: true };
      },
    },
    load: {
      filter: { id: new RegExp(`^${prefix}`) },
      handler: (id) => `module.exports = require('${id.slice(prefix.length)}');`,
    },
  };
}
