/** Which part of `src` or `bench` may import which, and which parts only decide. Biome checks all other rules. */
import { posix } from 'node:path';
import type { Finding, SourceFile } from './project-files.ts';

const within = (folder: string, layers: readonly string[][]) =>
  layers.map((names) => names.map((name) => `${folder}/${name}`));

/** Lowest first. A part imports only from itself and from lower layers, so the store's core knows no feature. */
const LAYERS: readonly (readonly string[])[] = [
  ['core'],
  ...within('core', [
    ['access', 'causality', 'health', 'hedging', 'pages', 'predictions', 'quorum', 'raft', 'ring', 'text'],
    ['patches', 'versions'],
    ['crdt', 'idempotency'],
    ['contexts', 'races'],
    ['reduction'],
    ['condition.ts', 'key-change.ts'],
    ['cluster'],
  ]),
  ['platform/contracts'],
  ['platform/scheduling', 'platform/encoding'],
  ['platform/rpc', 'platform/system', 'platform/config', 'storage'],
  ...within('replication', [['membership'], ['replica'], ['repair'], ['coordinator', 'recovery']]),
  ...within('features', [
    ['linearizable'],
    ['collections', 'transactions'],
    ['listings'],
    ['feeds', 'buckets', 'backups'],
  ]),
  ['keys', 'admin'],
  ['client', 'server/serving'],
  ['server/http', 'server/redis', 'cli', 'ui'],
  ['testing'],
  ['node'],
  ['main.ts', 'quorate.ts'],
  ...within('bench', [
    ['statistics.ts', 'cluster'],
    ['stores'],
    ['report'],
    ['load'],
    ['command'],
    ['churn', 'large', 'parts', 'quorums'],
    ['scenarios'],
    ['etcd'],
    ['docs.ts'],
    ['run.ts'],
  ]),
];

/** The client is for programs, the command line and the web UI. What servers share with it is in `encoding/`. */
const SERVERS = ['server/http', 'server/redis'];

/** Its results own their bytes, unlike those of msgpackr. */
const MESSAGE_PACK = 'src/platform/encoding/message-pack.ts';

const IMPORT = /^(?:import|export)\b(?:[^'";=]*\bfrom)? '([^']+)'|\bimport\(\s*'([^']+)'/gm;
const TYPE_IMPORT = /^import type [^;]*;/gm;
const COMMENT = /^\s*(?:\/\*|\*|\/\/).*/gm;
const ASYNCHRONY = /\b(?:Promise|async|await)\b/g;
const PURE_FOLDER = [
  /^src\/core\//,
  /^src\/features\/linearizable\/paxos\//,
  /^src\/features\/collections\/tree\//,
  /^src\/features\/collections\/types\//,
];
const STATE_MACHINE = [/^src\/replication\/coordinator\/.*-machine\.ts$/, /^src\/features\/.*-machine\.ts$/];
const EFFECTFUL = [
  /^src\/platform\/contracts\/ports\.ts/,
  /^src\/platform\/scheduling\//,
  /^src\/platform\/rpc\//,
  /^src\/replication\/replica\//,
  /^src\/replication\/coordinator\/driver\/driver\.ts/,
];

/** The rules select files by these patterns. One that matches no file has silently stopped checking. */
export const PATH_PATTERNS: readonly RegExp[] = [
  ...PURE_FOLDER,
  ...STATE_MACHINE,
  ...EFFECTFUL,
  ...SERVERS.map((part) => new RegExp(`^src/${part}/`)),
];

/** Imports that point up or sideways, even those of types. */
export function layerFindings(files: readonly SourceFile[]): Finding[] {
  return files.flatMap((file) => {
    const part = partOf(file.path);
    if (layerOf(part) === -1) return [`${file.path}: add ${part} to the layers in test/tidy/import-rules.ts`];
    return importsOf(file).flatMap((target) => {
      const bypasses = /^msgpackr\b/.test(target) && file.path !== MESSAGE_PACK;
      const reason = bypasses ? `use ${MESSAGE_PACK}` : objection(part, target);
      return reason === undefined ? [] : [`${file.path}: imports ${target}: ${reason}`];
    });
  });
}

/** Pure rules and state machines never wait, and leave ports, peers and replicas to their callers. */
export function purityFindings(files: readonly SourceFile[]): Finding[] {
  return files
    .filter(({ path }) => matchesAny(PURE_FOLDER, path) || matchesAny(STATE_MACHINE, path))
    .flatMap(({ path, text }) => {
      const code = text.replace(COMMENT, '').replace(TYPE_IMPORT, '');
      const effects = importsOf({ path, text: code }).filter((target) => matchesAny(EFFECTFUL, target));
      return [...(code.match(ASYNCHRONY) ?? []), ...effects].map((use) => `${path}: must be pure, but uses ${use}`);
    });
}

const matchesAny = (patterns: readonly RegExp[], path: string): boolean => patterns.some((one) => one.test(path));

function objection(part: string, target: string): string | undefined {
  if (/^test\/|\.test\.ts$/.test(target)) return 'it is not part of the product';
  if (!/^(?:src|bench)\//.test(target)) return part.startsWith('core') ? 'core/ has no dependencies' : undefined;
  const other = partOf(target);
  if (other === 'client' && SERVERS.includes(part)) return 'a server does not import the client';
  return other === part || layerOf(other) < layerOf(part) ? undefined : `${other} is not below ${part}`;
}

function partOf(path: string): string {
  const [top, folder = '', name, ...rest] = path.split('/');
  if (top === 'bench') return `bench/${folder}`;
  const inner = `${folder}/${name}`;
  const hasParts = ['core', 'platform', 'replication', 'features', 'server'].includes(folder);
  return layerOf(inner) !== -1 || (hasParts && rest.length > 0) ? inner : folder;
}

const layerOf = (part: string): number => LAYERS.findIndex((parts) => parts.includes(part));

/** Names of packages, and paths from the repository's root. It relies on the formatter's layout of imports. */
function importsOf({ path, text }: SourceFile): readonly string[] {
  return Array.from(text.matchAll(IMPORT), ([, fixed, dynamic]) => fixed ?? dynamic ?? '').map((specifier) =>
    specifier.startsWith('.') ? posix.join(posix.dirname(path), specifier) : specifier,
  );
}
