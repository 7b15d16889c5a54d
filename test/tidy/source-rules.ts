/** What no source may contain, and how files are named and cut. */

import { posix } from 'node:path';
import { type Finding, findInCode, importsOf, isTest, lineAt, type SourceFile } from './source-text.ts';

/** A file may be as long as its one idea. One that is longer than this has more than one. */
const LINES_MAX = 600;

/**
 * Where time, chance, sockets and files come from. Everything else gets them through its ports, so that the simulator
 * can hand it others.
 */
const EDGE_AREAS: ReadonlySet<string> = new Set([
  'storage',
  'rpc',
  'system',
  'config',
  'encoding',
  'serving',
  'http',
  'redis',
  'cli',
  'client',
  'ui',
  'testing',
]);
const EDGE_FILES: ReadonlySet<string> = new Set(['src/main.ts', 'src/node/product-version.ts', 'src/node/run-node.ts']);

const AMBIENT = [
  'Date',
  'performance',
  'crypto',
  'setTimeout',
  'setInterval',
  'setImmediate',
  'clearTimeout',
  'clearInterval',
  'queueMicrotask',
  'process',
  'fetch',
  'console',
  'globalThis',
  'require',
  'WeakRef',
  'FinalizationRegistry',
  'Math\\.random',
  'AbortSignal\\.timeout',
  'Atomics\\.wait',
];

const AMBIENT_USE = new RegExp(`(?<![.\\w$])(?:${AMBIENT.join('|')})\\b(?!\\s*[?]?:(?!:))`);
const ASYNCHRONY = /(?<![.\w$])(?:Promise|async|await)\b/;
const REQUEST_MACHINE = /^src\/coordinator\/.*-machine\.ts$/;
const TYPE_IMPORT = /^import type [^;]*;/gm;
const EFFECTFUL = /^src\/(?:ports\.ts$|rpc\/|replica\/|coordinator\/driver\/driver\.ts$)/;
const DEFAULT_EXPORT = /\bexport\s+default\b|\bexport\s*\{[^}]*\bas\s+default\b/;
const RE_EXPORT = /\bexport\s+(?:type\s+)?(?:\*|\{[^}]*\})(?:\s+as\s+\w+)?\s*from\b/;
/** The one file that gathers exports: it is what the package offers. */
const PACKAGE_ENTRY = 'src/quorate.ts';
const KEBAB_CASE = /^[a-z0-9]+(?:-[a-z0-9]+)*(?:\.[a-z]+)*\.tsx?$/;
const MACHINE_PATH = /(?<![\w./-])\/(?:work|root|tmp|home|Users)\/[\w.-]/g;
const REGISTRY_HOST = /\b(?:registry|npm|packages?|artifactory|nexus)\.[a-z0-9-]+(?:\.[a-z0-9-]+)+/gi;
/** Where a link may well lead: the public registry's pages about a package. */
const PUBLIC_REGISTRY = 'registry.npmjs.org';

/** Clock, chance, timers, process and the system's modules outside the edge. */
export function ambientFindings(files: readonly SourceFile[]): Finding[] {
  return files.filter(isPure).flatMap((file) => [
    ...findInCode(file, AMBIENT_USE, (word) => `${word} outside the edge: use a port`),
    ...importsOf(file.text)
      .filter((specifier) => specifier.startsWith('node:'))
      .map((specifier) => `${file.path}: imports ${specifier} outside the edge: use a port`),
  ]);
}

/** The core is synchronous: it decides, and others wait. */
export function asynchronyFindings(files: readonly SourceFile[]): Finding[] {
  return files
    .filter(({ path }) => areaOf(path) === 'core')
    .flatMap((file) => findInCode(file, ASYNCHRONY, (word) => `${word} in the core`));
}

/** A request's state machine only decides: the driver does all that needs a port, a peer or a replica. */
export function requestMachineFindings(files: readonly SourceFile[]): Finding[] {
  return files
    .filter(({ path }) => REQUEST_MACHINE.test(path))
    .flatMap((file) => [
      ...findInCode(file, ASYNCHRONY, (word) => `${word} in a state machine`),
      ...relativeImports(file.path, file.text.replace(TYPE_IMPORT, ''))
        .filter((target) => EFFECTFUL.test(target))
        .map((target) => `${file.path}: a state machine imports ${target}: return an effect instead`),
    ]);
}

export function exportFindings(files: readonly SourceFile[]): Finding[] {
  const own = files.filter(({ path }) => path !== PACKAGE_ENTRY);
  return own.flatMap((file) => [
    ...findInCode(file, DEFAULT_EXPORT, () => 'a default export: name it'),
    ...findInCode(file, RE_EXPORT, () => 'a re-export: import it from where it is'),
  ]);
}

export function lengthFindings(files: readonly SourceFile[]): Finding[] {
  return files.flatMap(({ path, text }) => {
    const lines = lineAt(text.replace(/\n$/, ''), text.length);
    return lines > LINES_MAX ? [`${path}: ${lines} lines, at most ${LINES_MAX}`] : [];
  });
}

export function nameFindings(files: readonly SourceFile[]): Finding[] {
  return files.flatMap(({ path }) => {
    const name = path.slice(path.lastIndexOf('/') + 1);
    if (name === 'index.ts') return [`${path}: a barrel: import from the file itself`];
    return KEBAB_CASE.test(name) ? [] : [`${path}: file names are in kebab case`];
  });
}

/** Traces of one machine, in code, comments and documents. */
export function machineFindings(files: readonly SourceFile[]): Finding[] {
  return files.flatMap(({ path, text }) => [
    ...[...text.matchAll(MACHINE_PATH)].map((match) => `${path}:${lineAt(text, match.index)}: a path of one machine`),
    ...[...text.matchAll(REGISTRY_HOST)]
      .filter(([host]) => host !== PUBLIC_REGISTRY)
      .map((match) => `${path}:${lineAt(text, match.index)}: the host of a package registry`),
  ]);
}

function isPure({ path }: SourceFile): boolean {
  return !EDGE_FILES.has(path) && !EDGE_AREAS.has(areaOf(path) ?? '');
}

/** Who may import whom: design.md's floors, and no cycles. */

/** From the ground up. Areas of one floor do not import each other. */
const FLOORS: readonly (readonly string[])[] = [
  ['core'],
  ['contracts'],
  ['storage', 'rpc', 'system', 'config', 'encoding'],
  ['membership', 'pubsub'],
  ['replica'],
  ['coordinator'],
  ['repair'],
  ['recovery', 'backup'],
  ['admin'],
  ['client'],
  ['serving'],
  ['http', 'redis', 'cli', 'ui'],
  ['testing'],
  ['wiring'],
];

/** The client is for programs, the command line and the web UI. What the server shares with it is in `encoding/`. */
const SERVER_AREAS: ReadonlySet<string> = new Set(['serving', 'http', 'redis']);

/** Files of `src` itself that everybody shares. All others there are wiring, which nobody imports. */
const CONTRACTS: ReadonlySet<string> = new Set([
  'asset-url.ts',
  'errors.ts',
  'pause-meter.ts',
  'periodic-task.ts',
  'ports.ts',
  'protocol.ts',
]);

/** The folders of `core/`, likewise. Its own files are below them all, but for one. */
const CORE_FLOORS: readonly (readonly string[])[] = [
  ['core'],
  ['pages'],
  ['access', 'causality', 'collections', 'health', 'quorum', 'raft', 'ring'],
  ['kinds'],
  ['key-change.ts'],
  ['cluster'],
  ['paxos'],
];

/** Every import that points down, sideways, out of `src`, or out of `core`, and every area that has no floor. */
export function floorFindings(files: readonly SourceFile[]): Finding[] {
  return files.flatMap(({ path, text }) => {
    const area = areaOf(path);
    if (area === undefined) return [`${path}: belongs to no floor: put it on one in test/tidy/source-rules.ts`];
    return importsOf(text).flatMap((specifier) => {
      const reason = objection(path, area, specifier);
      return reason === undefined ? [] : [`${path}: imports ${specifier}: ${reason}`];
    });
  });
}

/**
 * One finding per cycle that a walk along the imports meets. Types count too: they show that two files are one idea.
 */
export function cycleFindings(files: readonly SourceFile[]): Finding[] {
  const imports = new Map(files.map(({ path, text }) => [path, relativeImports(path, text)]));
  const finished = new Set<string>();
  const findings: Finding[] = [];
  const visit = (path: string, trail: readonly string[]): void => {
    const start = trail.indexOf(path);
    if (start !== -1) findings.push(`cycle: ${[...trail.slice(start), path].join(' -> ')}`);
    if (start !== -1 || finished.has(path)) return;
    for (const imported of imports.get(path) ?? []) visit(imported, [...trail, path]);
    finished.add(path);
  };
  for (const { path } of files) visit(path, []);
  return findings;
}

/** The part of `src` a file belongs to: its folder, `contracts` or `wiring`; undefined when it has no floor. */
function areaOf(path: string): string | undefined {
  const [src, first, second] = path.split('/');
  if (src !== 'src' || first === undefined) return undefined;
  const ofRoot = CONTRACTS.has(first) ? 'contracts' : 'wiring';
  const area = second === undefined ? ofRoot : first;
  return floorOf(area) === -1 ? undefined : area;
}

function objection(path: string, area: string, specifier: string): string | undefined {
  if (!specifier.startsWith('.')) return area === 'core' ? 'core imports nothing outside core' : undefined;
  const target = resolveFrom(path, specifier);
  const other = areaOf(target);
  if (other === undefined) return `${target} is on no floor`;
  if (isTest(target)) return 'it is for tests only';
  if (other === 'client' && SERVER_AREAS.has(area)) return 'the server does not import the client';
  if (area !== 'core' || other !== 'core') return order(FLOORS, area, other);
  return order(CORE_FLOORS, coreAreaOf(path), coreAreaOf(target));
}

function order(floors: typeof FLOORS, area: string, other: string): string | undefined {
  const [floor, below] = [floorOf(area, floors), floorOf(other, floors)];
  if (floor === -1) return `${area} has no floor in core`;
  if (other === area || (below !== -1 && below < floor)) return undefined;
  return below === floor ? `${other} is on the floor of ${area}` : `${other} is above ${area}`;
}

/** The folder of a file of `core/`. */
function coreAreaOf(path: string): string {
  const [, , first = '', second] = path.split('/');
  return second !== undefined || floorOf(first, CORE_FLOORS) !== -1 ? first : 'core';
}

function floorOf(area: string, floors = FLOORS): number {
  return floors.findIndex((areas) => areas.includes(area));
}

function relativeImports(path: string, text: string): readonly string[] {
  return importsOf(text)
    .filter((specifier) => specifier.startsWith('.'))
    .map((specifier) => resolveFrom(path, specifier));
}

function resolveFrom(path: string, specifier: string): string {
  return posix.join(posix.dirname(path), specifier);
}
