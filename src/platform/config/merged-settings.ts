import { isIPv6 } from 'node:net';
import { z } from 'zod';
import { CONFIG_SCHEMA, DEFAULT_RPC, PATHS_OF_VARIABLES } from './cluster-config.ts';
import type { Fields, Problem } from './config-checks.ts';
import { type Environment, ID_VARIABLE, INLINE_SECRET, variableOf } from './environment.ts';
import { type ParsedYaml, parseYaml } from './yaml-text.ts';

export interface MergedSettings {
  readonly raw: unknown;
  readonly problems: readonly Problem[];
  /** Replaces the path in a problem by the name of the variable that the setting comes from, if any. */
  readonly blame: (problem: Problem) => Problem;
}

const OF_NODE = 'nodes[].';

/** `file`: its parsed content, or undefined without a file. */
export function withEnvironment(file: unknown, environment: Environment): MergedSettings {
  const problems: Problem[] = [];
  const given = new Map<string, unknown>();
  for (const path of PATHS_OF_VARIABLES) {
    const variable = variableOf(path);
    const { raw, problems: wrong = [] } = parseVariable(path, environment[variable] ?? '');
    problems.push(...wrong.map((problem) => `${variable}: ${problem}`));
    if (raw !== undefined) given.set(path, raw);
  }
  if (environment[INLINE_SECRET]) given.set('secret', given.get('secret') ?? INLINE_SECRET);
  // Settings can only be merged into a mapping. The schema rejects anything else.
  if (given.size === 0 || (file !== undefined && !isMapping(file))) return { raw: file, problems, blame: same };
  const shared = [...given].filter(([path]) => !path.startsWith(OF_NODE));
  const own = Object.fromEntries(
    [...given].flatMap(([path, value]) => (path.startsWith(OF_NODE) ? [[path.slice(OF_NODE.length), value]] : [])),
  );
  const merged = shared.reduce<Fields>((all, [path, value]) => withSetting(all, path.split('.'), value), file ?? {});
  const { raw, index, problem } = withOwnNode(merged, own);
  if (problem !== undefined) problems.push(problem);
  const fromVariables = file === undefined ? PATHS_OF_VARIABLES : [...given.keys()];
  const sources = fromVariables.map((path) => [path.replace('[]', `[${index}]`), variableOf(path)] as const);
  return { raw, problems, blame: (found) => blamed(found, sources) };
}

const same = (problem: Problem): Problem => problem;

const LISTS = Object.entries(CONFIG_SCHEMA.shape).flatMap(([path, schema]) =>
  schema instanceof z.ZodDefault && schema.unwrap() instanceof z.ZodArray ? [path] : [],
);
const STRUCTURES = ['nodes', 'tls'];
/** A space at either end may be part of a file name. */
const FILE_NAMES = ['nodes[].data', 'secret'];

/** The setting decides how its variable is read, since plain values such as `[::1]:8125` can look like YAML. */
function parseVariable(path: string, value: string): ParsedYaml {
  const text = FILE_NAMES.includes(path) ? value : value.trim();
  if (text === '') return {};
  if (LISTS.includes(path)) return { raw: itemsOf(text) };
  return STRUCTURES.includes(path) && /^[[{]/.test(text) ? parseYaml(text) : { raw: text };
}

/** Reads a list in YAML, or else items between commas, with or without brackets around all of them. */
function itemsOf(text: string): readonly unknown[] {
  const { raw } = parseYaml(text);
  if (isList(raw) && raw.every((item) => typeof item === 'string')) return raw;
  // The brackets at both ends of `[::1], [::2]` are not a pair.
  const items = text.replace(/^\[((?:[^[\]]|\[[^[\]]*\])*)\]$/, '$1').split(',');
  return items.map((item) => item.trim().replace(/^(["'])(.*)\1$/, '$2')).filter((item) => item !== '');
}

function withSetting(fields: Fields, [key = '', ...rest]: readonly string[], value: unknown): Fields {
  const current = fields[key];
  return { ...fields, [key]: rest.length === 0 ? value : withSetting(isMapping(current) ? current : {}, rest, value) };
}

/**
 * Merges the settings of the node that runs here. If it has a host and is not among `nodes`, it joins their cluster. So
 * all nodes can share one environment, including those that are added later.
 */
function withOwnNode(
  raw: Fields,
  own: Fields,
): { readonly raw: Fields; readonly index: number; readonly problem?: Problem } {
  const { nodes = [] } = raw;
  const [first, ...others] = Object.keys(own);
  // The schema rejects anything but a list.
  if (first === undefined || !isList(nodes)) return { raw, index: -1 };
  const isOwn = (node: unknown): boolean => isMapping(node) && node.id === own.id;
  const index = own.id === undefined && nodes.length === 1 ? 0 : nodes.findIndex(isOwn);
  if (index >= 0) {
    return {
      raw: { ...raw, nodes: nodes.map((node, i) => (i === index && isMapping(node) ? { ...node, ...own } : node)) },
      index,
    };
  }
  if (own.id === undefined && nodes.length > 0) {
    const problem = `${variableOf(`${OF_NODE}${first}`)}: is for one node: name it with ${ID_VARIABLE} or --node`;
    return { raw, index, problem };
  }
  // Whether the node exists is decided by the list of nodes.
  if (nodes.length > 0 && (others.length === 0 || own.host === undefined)) return { raw, index };
  const join = raw.join ?? nodes.flatMap(peerAddress);
  const isAlone = nodes.length === 0 && raw.join === undefined;
  return { raw: { ...raw, nodes: [...nodes, own], ...(isAlone ? {} : { join }) }, index: nodes.length };
}

function peerAddress(node: unknown): readonly string[] {
  if (!isMapping(node)) return [];
  const { host, rpc = DEFAULT_RPC } = node;
  return [`${isIPv6(String(host)) ? `[${host}]` : host}:${rpc}`];
}

/** Finds the setting of the problem: the longest path with which it begins. */
function blamed(problem: Problem, sources: readonly (readonly [path: string, variable: string])[]): Problem {
  const [path, variable] = sources
    .filter(([path]) => problem.startsWith(path) && /^[:.[]/.test(problem.slice(path.length)))
    .reduce((one, other) => (other[0].length > one[0].length ? other : one), ['', '']);
  return `${variable}${problem.slice(path.length)}`;
}

const isList = (value: unknown): value is readonly unknown[] => Array.isArray(value);

function isMapping(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
