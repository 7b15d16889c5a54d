/** Checks the well-formed settings of cluster.yaml against each other, so that all problems are reported together. */

import { BlockList, isIP } from 'node:net';
import { homedir } from 'node:os';
import { isAbsolute, join, relative, resolve } from 'node:path';
import type { z } from 'zod';
import { canonicalHost } from '../../core/cluster/member-location.ts';
import { type NodeId, nodeId } from '../../core/ids.ts';
import { isWithin } from '../../core/quorum/quorum-spec.ts';
import { CONFIG_SCHEMA, LIMITS_SCHEMA, NODE_SCHEMA, NODES_MAX, REPLICATION_SCHEMA } from './cluster-config.ts';
import { literalTildeProblem } from './legacy-tilde.ts';
import { expandProcesses } from './processes.ts';
import { DEPENDENT_LIMITS, formatSetting, LIMIT_SETTINGS, withRaisedDefaults } from './settings.ts';

/** A path into the file and what is wrong there: `nodes[1].http: expected a port 1..65535`. */
export type Problem = string;

export type Fields = Readonly<Record<string, unknown>>;
type DraftNode = ReturnType<typeof draftNode>;

/** The problems in the parsed file `raw`. Malformed values are skipped, because the schema reports them. */
export function crossCheck(raw: unknown, folder: string): readonly Problem[] {
  const file = fieldsOf(raw);
  const listed = Array.isArray(file.nodes) ? file.nodes : [];
  const nodes = listed.map((node, index) => draftNode(fieldsOf(node), index, folder));
  const tooMany = countProblems(nodes);
  return [
    ...replicationProblems(file, nodes.length),
    ...tooMany,
    ...(Array.isArray(file.nodes) && file.join === undefined ? sizeProblems(file, nodes) : []),
    ...nodes.flatMap(nodeProblems),
    ...(tooMany.length > 0
      ? []
      : nodes.flatMap((node) => nodes.slice(0, node.index).flatMap((earlier) => conflicts(node, earlier)))),
    ...(isProtected(file) ? [] : nodes.flatMap(exposure)),
    ...(file.tls !== undefined && file.secret === undefined ? ['tls: needs a secret as well'] : []),
    ...pastedPemProblems(fieldsOf(file.tls)),
    ...limitProblems(fieldsOf(file.limits ?? {})),
  ];
}

/** Otherwise the error about the missing file would print the private key. */
function pastedPemProblems(tls: Fields): Problem[] {
  return ['cert', 'key']
    .filter((name) => String(tls[name]).includes('-----BEGIN'))
    .map((name) => `tls.${name}: expected the name of a PEM file, not its contents`);
}

function isProtected({ insecure, secret }: Fields): boolean {
  return secret !== undefined || valid(CONFIG_SCHEMA.shape.insecure, insecure) === true;
}

function draftNode(node: Fields, index: number, folder: string) {
  const { id, weight, host, bind, announce, http, rpc, data, processes } = NODE_SCHEMA.shape;
  const name = valid(id, node.id);
  const path = valid(data, node.data) ?? (name && defaultData(name));
  const ports = { http: valid(http, node.http), rpc: valid(rpc, node.rpc) };
  const absolute = path === undefined ? undefined : dataFolder(path, folder);
  const count = valid(processes, node.processes) ?? 1;
  // A malformed value is reported by the schema. A placeholder makes it possible to check the rest.
  const first = { id: name ?? nodeId(''), http: ports.http ?? 0, rpc: ports.rpc ?? 0, data: absolute ?? '' };
  return {
    index,
    id: name,
    weight: valid(weight, node.weight),
    host: valid(host, node.host),
    bind: valid(bind, node.bind),
    announcedPort: valid(announce, node.announce)?.port,
    ports,
    processes: count,
    instances: expandProcesses(first, count),
    data: absolute,
    dataProblem: path === undefined ? undefined : unexpanded(path, folder),
  };
}

const countOf = (nodes: readonly DraftNode[]): number => nodes.reduce((sum, { processes }) => sum + processes, 0);

function countProblems(nodes: readonly DraftNode[]): Problem[] {
  const count = countOf(nodes);
  // Without `processes`, the schema reports it.
  if (count <= NODES_MAX || count === nodes.length) return [];
  return [`nodes: expected at most ${NODES_MAX} nodes, not ${count}: each of the \`processes\` is one`];
}

export function defaultData(id: NodeId): string {
  return `data/${id}`;
}

function replicationProblems(file: Fields, nodes: number): Problem[] {
  const replication = fieldsOf(file.replication);
  const shape = REPLICATION_SCHEMA.shape;
  const n = replication.n === undefined ? defaultN(nodes) : valid(shape.n, replication.n);
  const isOnRecord = file.join !== undefined && replication.n === undefined;
  if (n === undefined || isOnRecord) return [];
  const problems: Problem[] = [];
  for (const part of ['r', 'w'] as const) {
    const level = valid(shape[part], replication[part]);
    if (level === undefined || isWithin(level, n)) continue;
    problems.push(`replication.${part}: expected at most n = ${n}, not ${level}`);
  }
  return problems;
}

export function defaultN(nodes: number): number {
  return nodes === 1 ? 1 : REPLICATION_SCHEMA.parse({}).n;
}

/**
 * Checks `n` only if it is present. A file without it may be that of a node which joins a cluster, or of a member which
 * lists only some others. Whether a cluster can be created is checked when that happens ({@link creationProblem}).
 */
function sizeProblems({ replication }: Fields, nodes: readonly DraftNode[]): Problem[] {
  const given = fieldsOf(replication).n;
  const n = given === undefined ? undefined : valid(REPLICATION_SCHEMA.shape.n, given);
  const problem = n === undefined ? undefined : ownersProblem(n, countOf(nodes.filter(({ weight }) => weight !== 0)));
  return problem === undefined ? [] : [problem];
}

/** Why these nodes cannot create a cluster, if they cannot. */
export function creationProblem(n: number, nodes: readonly { readonly weight: number }[]): string | undefined {
  const problem = ownersProblem(n, nodes.filter(({ weight }) => weight > 0).length);
  return problem && `the configuration cannot create a cluster: ${problem}`;
}

function ownersProblem(n: number, nodes: number): Problem | undefined {
  if (n <= nodes) return undefined;
  return `replication.n: ${n} owners need ${n} nodes, not ${nodes}. To join a cluster that is there already, name a member of it under \`join\``;
}

function nodeProblems(draft: DraftNode): Problem[] {
  const { index, id, instances, dataProblem } = draft;
  const node = `nodes[${index}]`;
  const ports = portsOf(draft);
  const problems: Problem[] = [];
  const twice = ports.rpc.find((port) => ports.http.includes(port));
  if (twice !== undefined) problems.push(`${node}.rpc: port ${twice} is ${node}.http's already${explained(draft)}`);
  const bad = ports.http.find((port) => BAD_PORTS.has(port));
  if (bad !== undefined) {
    const why = `fetch and web browsers refuse to connect to port ${bad}: choose another${explained(draft)}`;
    problems.push(`${node}.http: ${why}`);
  }
  const { announcedPort } = draft;
  const announce = announcedPort === undefined ? [] : ports.http.map((_, offset) => announcedPort + offset);
  for (const [name, used] of Object.entries({ ...ports, announce })) {
    const last = used.at(-1) ?? 0;
    if (last > PORT_MAX) problems.push(`${node}.${name}: there is no port ${last}${explained(draft)}`);
  }
  const longest = instances.at(-1)?.id ?? '';
  if (id !== undefined && valid(NODE_SCHEMA.shape.id, longest) === undefined)
    problems.push(`${node}.id: too long for the name of its last process, ${longest}`);
  if (dataProblem !== undefined) problems.push(`${node}.data: ${dataProblem}`);
  return problems;
}

const PORT_MAX = 65_535;

function portsOf({ ports: { http, rpc }, instances, processes }: DraftNode) {
  return {
    http: http === undefined ? [] : [...(processes === 1 ? [] : [http]), ...instances.map((instance) => instance.http)],
    rpc: rpc === undefined ? [] : instances.map((instance) => instance.rpc),
  };
}

/** Explains ports that are not in the file, but follow from `processes`. */
function explained({ index, instances, processes, ports }: DraftNode): string {
  if (processes === 1) return '';
  const [from = 0, to = 0] = [instances[0]?.rpc, instances.at(-1)?.rpc];
  return ` (the ${processes} processes of nodes[${index}] use the ports ${ports.http}..${instances.at(-1)?.http} and ${from}..${to})`;
}

function conflicts(node: DraftNode, earlier: DraftNode): Problem[] {
  const here = `nodes[${node.index}]`;
  const there = `nodes[${earlier.index}]`;
  const problems: Problem[] = [];
  const taken = node.instances.find(({ id }) => earlier.instances.some((other) => other.id === id));
  if (taken !== undefined && node.id !== undefined && earlier.id !== undefined)
    problems.push(`${here}.id: ${taken.id} is ${there}'s already`);
  if (node.host === undefined || earlier.host === undefined) return problems;
  if (canonicalHost(node.host) !== canonicalHost(earlier.host)) return problems;
  const theirs = Object.values(portsOf(earlier)).flat();
  const why = explained(node) || explained(earlier);
  for (const [name, ports] of Object.entries(portsOf(node))) {
    const port = ports.find((one) => theirs.includes(one));
    if (port !== undefined) problems.push(`${here}.${name}: port ${port} on ${node.host} is ${there}'s already${why}`);
  }
  if (foldersOf(node).some((one) => foldersOf(earlier).some((other) => overlap(one, other)))) {
    problems.push(`${here}.data: the folder is ${there}'s, or one lies within the other`);
  }
  return problems;
}

const foldersOf = ({ data, instances }: DraftNode): readonly string[] =>
  data === undefined ? [] : instances.map((instance) => instance.data);

function exposure(node: DraftNode): Problem[] {
  const [key, address] = node.bind === undefined ? ['host', node.host] : ['bind', node.bind];
  if (address === undefined || isLoopback(address)) return [];
  return [
    `nodes[${node.index}].${key}: ${address} is not loopback, and everybody could read and change all data: that needs a "secret", or "insecure: true"`,
  ];
}

/** Finds limits that are too small for another one, which would show only under load. */
function limitProblems(given: Fields): Problem[] {
  const wellFormed = Object.fromEntries(
    Object.entries(LIMITS_SCHEMA.shape).map(([name, schema]) => [
      name,
      valid(schema, given[name]) === undefined ? undefined : given[name],
    ]),
  );
  const limits = withRaisedDefaults(LIMITS_SCHEMA.parse(wellFormed), (name) => wellFormed[name] !== undefined);
  return DEPENDENT_LIMITS.flatMap(([smaller, larger]) => {
    const [least, value] = [limits[smaller], limits[larger]];
    if (least <= value) return [];
    const { unit } = LIMIT_SETTINGS[larger];
    return [
      `limits.${larger}: expected at least limits.${smaller} = ${formatSetting(unit, least)}, not ${formatSetting(unit, value)}`,
    ];
  });
}

function valid<T>(schema: z.ZodType<T>, value: unknown): T | undefined {
  const result = schema.safeParse(value);
  return result.success ? result.data : undefined;
}

export function fieldsOf(value: unknown): Fields {
  return typeof value === 'object' && value !== null ? { ...value } : {};
}

const LOOPBACK = new BlockList();
LOOPBACK.addSubnet('127.0.0.0', 8, 'ipv4');
LOOPBACK.addAddress('::1', 'ipv6');

export function isLoopback(host: string): boolean {
  const family = isIP(host);
  if (family === 0) return host.toLowerCase() === 'localhost';
  return LOOPBACK.check(host, family === 6 ? 'ipv6' : 'ipv4');
}

function overlap(one: string, other: string): boolean {
  return [relative(one, other), relative(other, one)].some((path) => !path.startsWith('..') && !isAbsolute(path));
}

/** The problem of a data folder that would need a shell to expand it: variables and `~USER` are not supported. */
function unexpanded(data: string, folder: string): string | undefined {
  if (/\$\{?\w|%\w+%/.test(data)) return `${data} has a variable, which is not expanded here: write the folder out`;
  if (/^~(?!\/)/.test(data)) return `${data} is not a folder: write ~/NAME for one in your home folder`;
  return literalTildeProblem(data, folder);
}

export function dataFolder(data: string, folder: string): string {
  return data.startsWith('~/') ? join(homedir(), data.slice(2)) : resolve(folder, data);
}

/** Ports on which a node cannot serve HTTP: `fetch` and browsers block them (WHATWG Fetch, "port blocking"). */
export const BAD_PORTS: ReadonlySet<number> = new Set([
  1, 7, 9, 11, 13, 15, 17, 19, 20, 21, 22, 23, 25, 37, 42, 43, 53, 69, 77, 79, 87, 95, 101, 102, 103, 104, 109, 110,
  111, 113, 115, 117, 119, 123, 135, 137, 139, 143, 161, 179, 389, 427, 465, 512, 513, 514, 515, 526, 530, 531, 532,
  540, 548, 554, 556, 563, 587, 601, 636, 989, 990, 993, 995, 1719, 1720, 1723, 2049, 3659, 4045, 4190, 5060, 5061,
  6000, 6566, 6665, 6666, 6667, 6668, 6669, 6679, 6697, 10080,
]);
