/** Builds `dist` in a clone: `npm run build`. npm also runs it after `npm ci`, and for an install from a git URL. */
import { spawnSync } from 'node:child_process';
import { appendFileSync, chmodSync, cpSync, existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';

const LUA = 'src/redis/scripts/lua';

// In a clone, each `npx quorate` runs the script `prepare`. That must not replace the files of running nodes.
const isNpx = process.env.npm_command === 'exec' && process.env.npm_lifecycle_event === 'prepare';
if (isNpx && existsSync('dist')) process.exit(0);

// Imported only now, since a clone that is built may have no development dependencies any more.
const { build } = await import('esbuild');

rmSync('dist', { recursive: true, force: true });
compile();
copyLua();
await bundleUi();
await bundleTestNode();

function compile() {
  const { status } = spawnSync('tsc -p tsconfig.json', { shell: true, stdio: 'inherit' });
  if (status !== 0) process.exit(status ?? 1);
  chmodSync('dist/src/main.js', 0o755);
}

/** Users do not install lua-redis-wasm: it requires Node.js 22 for its JavaScript, of which Quorate uses none. */
function copyLua() {
  cpSync(LUA, join('dist', LUA), { recursive: true });
  for (const file of ['dist/redis_lua.wasm', 'LICENSE', 'THIRD_PARTY_NOTICES.md'])
    cpSync(join('node_modules/lua-redis-wasm', file), join('dist', LUA, 'vendor', basename(file)));
}

/** Each file that a browser gets ends with the licences of the packages in it. */
async function bundleUi() {
  const { metafile } = await build({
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

/** The nodes of `quorate/testing` start faster from one file. */
function bundleTestNode() {
  return build({
    entryPoints: ['src/bundled-node.ts'],
    outdir: 'dist/src',
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: 'node20',
  });
}
