import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseConfig } from '../../platform/config/load-config.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { newSecret } from '../../platform/system/cluster-secret.ts';
import { leftoversOf, writeAtomically } from '../../storage/atomic-file.ts';
import { PACKAGED } from '../cluster-file.ts';
import { DEFAULT_FILE } from '../default-file.ts';
import { EXIT } from '../exit-codes.ts';
import { ownCommand, say } from '../terminal.ts';

export interface InitOptions {
  /** Host names or addresses of machines, each with one node. A machine that is listed twice gets two nodes. */
  readonly hosts?: readonly string[];
  /** Per machine. Default: 1. */
  readonly processes?: number;
}

const SECRET = 'cluster.secret';
const HTTP_PORT = 8081;
const RPC_PORT = 9081;
const OWNERS = 3;

/** Errors: {@link FatalError}, also if the file exists: then nothing is written. */
export async function init(file: string, { hosts, processes }: InitOptions = {}): Promise<number> {
  const command = `${ownCommand()} ${file === DEFAULT_FILE ? 'start' : `start --config ${file}`}`;
  if (hosts === undefined) {
    if (processes !== undefined) throw new FatalError('--processes needs --hosts', EXIT.usage);
    await create(file, readFileSync(PACKAGED));
    say(`wrote ${file}: edit it if you like, then run \`${command}\``);
    return EXIT.ok;
  }
  const text = clusterOf(hosts, processes ?? 1);
  const parsed = parseConfig(text, dirname(file));
  const flags = processes === undefined ? '--hosts' : '--hosts, --processes';
  if (parsed.kind === 'problems') throw new FatalError(`${flags}: ${parsed.problems.join('; ')}`, EXIT.usage);
  const secret = join(dirname(file), SECRET);
  await create(file, text, secret);
  say(`wrote ${file} and ${secret}: copy both to every machine, then run \`${command}\` on each`);
  say(`anyone who has ${secret} has full access: keep it out of version control`);
  return EXIT.ok;
}

/**
 * Creates the file, and a new secret in the file `secret`. The secret gets its name first, so the file never exists
 * without it. If an earlier attempt was killed in between, its secret is kept.
 */
async function create(file: string, content: string | Uint8Array, secret?: string): Promise<void> {
  requireMissing(file);
  const isResumed = secret !== undefined && existsSync(secret) && (await leftoversOf(file)).length > 0;
  const needsSecret = secret !== undefined && !isResumed;
  if (needsSecret) requireMissing(secret);
  await writeAtomically(file, 0o666, async (append) => {
    await append(content);
    if (needsSecret) await writeAtomically(secret, 0o600, (appendSecret) => appendSecret(newSecret()));
  });
}

function requireMissing(file: string): void {
  if (existsSync(file)) throw new FatalError(`${file} exists already: nothing was written`);
}

/** YAML would interpret the colons of an IPv6 address. */
const quoted = (host: string): string => (/^[\w.-]+$/.test(host) ? host : `'${host.replaceAll("'", "''")}'`);

function clusterOf(hosts: readonly string[], processes: number): string {
  // Each process has its own ports, after that of the machine.
  const ports = processes === 1 ? 1 : processes + 1;
  const more = processes === 1 ? '' : `, processes: ${processes}`;
  const nodes = hosts.map((host, index) => {
    const earlier = ports * hosts.slice(0, index).filter((other) => other === host).length;
    const own = `http: ${HTTP_PORT + earlier}, rpc: ${RPC_PORT + earlier}, data: data/n${index + 1}${more}`;
    return `  - { id: n${index + 1}, host: ${quoted(host)}, ${own} }`;
  });
  return [
    '# The nodes create the cluster from this file at their first start, so it must be the same on every machine.',
    "# `quorate start` runs the nodes of the current machine. The package's docs/configuration.md describes every setting.",
    'cluster: main',
    `secret: ${SECRET}      # relative to this file; anyone who has it has full access`,
    ...(hosts.length < OWNERS ? [`replication: { n: ${hosts.length} }     # copies of each key`] : []),
    'nodes:',
    ...nodes,
    '',
  ].join('\n');
}
