import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { z } from 'zod';
import { encodingOf } from '../../core/text/text-encoding.ts';
import { FatalError, messageOf } from '../contracts/errors.ts';
import {
  type ClusterConfig,
  CONFIG_SCHEMA,
  type NODE_SCHEMA,
  type NodeConfig,
  RECORDED_SETTINGS,
} from './cluster-config.ts';
import { crossCheck, dataFolder, defaultData, defaultN, fieldsOf, type Problem } from './config-checks.ts';
import type { Environment } from './environment.ts';
import { literalValues } from './literal-values.ts';
import { withEnvironment } from './merged-settings.ts';
import { expandProcesses, interleaved } from './processes.ts';
import { withRaisedDefaults } from './settings.ts';
import { parseYaml } from './yaml-text.ts';

export type ParsedConfig =
  | { readonly kind: 'config'; readonly config: ClusterConfig }
  /** At least one, each with its path: `nodes[1].http: expected a port 1..65535`. */
  | { readonly kind: 'problems'; readonly problems: readonly Problem[] };

/**
 * Loads the configuration from `file`, overridden by environment variables. Without a file, these are the whole
 * configuration. Relative `data` paths start at `folder`, by default that of the file. Errors: {@link FatalError} with
 * exit code 2 and every problem, one per line. `warn` gets the doubtful values first, since they may cause problems.
 */
export function loadConfig(
  file: string | undefined,
  folder: string = file === undefined ? process.cwd() : dirname(resolve(file)),
  environment: Environment = process.env,
  warn?: (warning: Problem) => void,
): ClusterConfig {
  const parsed = parseConfig(file === undefined ? undefined : readText(file), folder, environment, warn);
  if (parsed.kind === 'config') return parsed.config;
  const { problems } = parsed;
  const count = problems.length === 1 ? 'a problem' : `${problems.length} problems`;
  const source = file ?? 'the configuration in the environment';
  throw new FatalError([`${source} has ${count}:`, ...problems.map((problem) => `  ${problem}`)].join('\n'), 2);
}

/** The node `id` of `config`. Errors: {@link FatalError} with exit code 2 when the file has no such node. */
export function nodeOf(config: ClusterConfig, id: string): NodeConfig {
  const node = config.nodes.find((known) => known.id === id);
  if (node !== undefined) return node;
  const ids = config.nodes.map((known) => known.id).join(', ');
  throw new FatalError(`no node ${id} in the configuration: it has ${ids}`, 2);
}

export function parseConfig(
  text: string | undefined,
  folder: string,
  environment: Environment = {},
  warn?: (warning: Problem) => void,
): ParsedConfig {
  const yaml = text === undefined ? {} : parseYaml(text);
  const { raw, problems: misread, blame } = withEnvironment(yaml.raw, environment);
  for (const warning of literalValues(raw, environment)) warn?.(blame(warning));
  const result = CONFIG_SCHEMA.safeParse(raw);
  const found = [...(result.error?.issues.flatMap(describeIssue) ?? []), ...crossCheck(raw, folder)];
  const problems = yaml.problems ?? [...misread, ...found.map(blame)];
  if (result.success && problems.length === 0) return { kind: 'config', config: complete(result.data, raw, folder) };
  const blank = lookalikeBlank(text ?? '');
  return { kind: 'problems', problems: blank === undefined ? problems : [blank, ...problems] };
}

function complete(file: z.infer<typeof CONFIG_SCHEMA>, raw: unknown, folder: string): ClusterConfig {
  const { request, progress, idle, drain, drainNotice, slow, idempotency } = file.timeouts;
  const n = isGiven(raw, 'replication.n') ? file.replication.n : defaultN(file.nodes.length);
  return {
    ...file,
    replication: { ...file.replication, n },
    secret: file.secret && dataFolder(file.secret, folder),
    tls:
      typeof file.tls === 'object'
        ? { cert: dataFolder(file.tls.cert, folder), key: dataFolder(file.tls.key, folder) }
        : file.tls,
    limits: withRaisedDefaults(file.limits, (name) => isGiven(raw, `limits.${name}`)),
    nodes: interleaved(file.nodes.map((entry) => nodesOf(entry, folder))),
    given: new Set(RECORDED_SETTINGS.filter((setting) => isGiven(raw, setting))),
    timeouts: {
      requestMs: request,
      progressMs: progress,
      idleMs: idle,
      drainMs: drain,
      drainNoticeMs: drainNotice,
      slowMs: slow,
      idempotencyMs: idempotency,
    },
  };
}

function nodesOf(
  { processes, announce, ...entry }: z.infer<typeof NODE_SCHEMA>,
  folder: string,
): readonly NodeConfig[] {
  const { id, http, bind = entry.host } = entry;
  const data = dataFolder(entry.data ?? defaultData(id), folder);
  const shared = processes === 1 ? { bind } : { bind, group: { id, http, processes } };
  return expandProcesses({ ...entry, data }, processes).map((instance) => {
    const node = { ...entry, ...instance, ...shared };
    if (announce === undefined) return node;
    // The processes' own ports follow the announced port, as they follow `http`.
    return { ...node, announce: { host: announce.host, port: (announce.port ?? http) + instance.http - http } };
  });
}

function isGiven(raw: unknown, path: string): boolean {
  return path.split('.').reduce((value, key) => fieldsOf(value)[key], raw) !== undefined;
}

function describeIssue(issue: z.core.$ZodIssue): Problem[] {
  if (issue.code !== 'unrecognized_keys') return [describe(issue.path, issue.message)];
  return issue.keys.map((key) => describe([...issue.path, key], 'unknown key'));
}

function describe(path: readonly PropertyKey[], message: string): Problem {
  const text = path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${String(step)}`)).join('');
  return text === '' ? message : `${text.replace(/^\./, '')}: ${message}`;
}

function readText(file: string): string {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(file);
  } catch (cause) {
    throw new FatalError(`cannot read ${file}: ${messageOf(cause)}`, 2, { cause });
  }
  const text = textOf(bytes);
  if (text === undefined) throw new FatalError(`${file} is not text in UTF-8: save it in that encoding`, 2);
  return text;
}

/** Decodes UTF-8 or UTF-16, and normalizes line endings. Undefined if the bytes are neither. */
function textOf(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes).replace(/\r\n?/g, '\n');
  } catch {
    return undefined;
  }
}

/** Characters that look like a space or are invisible, but are not whitespace in YAML. */
const LOOKALIKE = /[\u00a0\u1680\u2000-\u200f\u202f\u205f\u2060\u3000\ufeff]/;

/** Reports the position of the first lookalike, since an editor does not show what is wrong. */
function lookalikeBlank(text: string): string | undefined {
  const lines = text.split('\n');
  const row = lines.findIndex((line) => LOOKALIKE.test(line));
  const column = lines[row]?.search(LOOKALIKE) ?? -1;
  const code = lines[row]?.codePointAt(column);
  if (code === undefined) return undefined;
  const name = `U+${code.toString(16).toUpperCase().padStart(4, '0')}`;
  return `line ${row + 1}, column ${column + 1}: the character ${name} looks like a space, but is not: type a space instead`;
}
