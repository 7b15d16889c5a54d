import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { rootCertificates } from 'node:tls';
import type { ClusterView } from '../admin/api.ts';
import type { ClientOptions } from '../client/calls/call-options.ts';
import { QuorateClient } from '../client/quorate-client.ts';
import { nodesNamed } from '../core/cluster/processes.ts';
import type { ClusterConfig } from '../platform/config/cluster-config.ts';
import { changesAccess, ID_VARIABLE, namesNodes } from '../platform/config/environment.ts';
import { FatalError } from '../platform/contracts/errors.ts';
import { certificateAuthority } from '../platform/system/certificate-authority.ts';
import { type ClusterSecret, readClusterSecret, SECRET_VARIABLE } from '../platform/system/cluster-secret.ts';
import { hasDefaultFile } from './default-file.ts';
import { EXIT } from './exit-codes.ts';

export interface ClusterAddress extends Pick<ClientOptions, 'token' | 'ca'> {
  /** Any of them can respond for the cluster. */
  readonly urls: readonly string[];
  /** The node that was specified, or the one on this machine. Undefined if there are several, or none. */
  readonly node: string | undefined;
  /** Whether `--url` or `--node` was given. */
  readonly isNodeNamed?: boolean;
  /** The processes of the `--node` machine if the file does not list it: the cluster lacks their shared address. */
  readonly processes?: ClusterView['members'];
  /** Options that address the same cluster, for the next command to type: ` --url 10.0.0.1:8081`. */
  readonly options: string;
  /** Reads the cluster's file and its secret again. Errors: as {@link clusterAddress}. */
  readonly reread?: () => Promise<ClusterAddress>;
}

export interface AddressOptions {
  readonly url?: string | undefined;
  readonly config?: string | undefined;
  readonly node?: string | undefined;
}

const TIMEOUT_MS = 5000;
const DEFAULT_URL = '127.0.0.1:8081';

/**
 * Without `--config`, and without a file here that has a secret or other addresses, this is the default address.
 * Otherwise the nodes are taken from the cluster's file, and those that have joined later from the cluster itself.
 * Errors: {@link FatalError} (2) for a file that is unreadable or invalid, and for an unknown node; {@link ClientError}
 * if no node of the file answers.
 */
export async function clusterAddress({ url: given, config: file, node: id }: AddressOptions): Promise<ClusterAddress> {
  if (given !== undefined && id !== undefined) throw new FatalError('--url and --node both name a node', EXIT.usage);
  const options = Object.entries({ config: file, url: given, node: id })
    .map(([name, value]) => (value === undefined ? '' : ` --${name} ${value}`))
    .join('');
  const named = id === undefined ? undefined : await nodeNamed(id, file);
  const { config, url = given } = named ?? { config: await clusterFile(file) };
  const secret = secretOf(config);
  if (config === undefined && secret === undefined) {
    const only = url ?? DEFAULT_URL;
    return { urls: [only], node: only, options };
  }
  const scheme = secret !== undefined && config?.tls !== 'off' ? 'https' : 'http';
  const withScheme = (text: string): string => (/^https?:\/\//.test(text) ? text : `${scheme}://${text}`);
  const { urls, node } = url === undefined ? await nodesOf(config) : { urls: [withScheme(url)], node: withScheme(url) };
  // The secret must never be sent over plain HTTP to a cluster that has HTTPS.
  const isSafe = secret !== undefined && (scheme === 'http' || urls.every((one) => one.startsWith('https:')));
  const access = isSafe ? { token: secret.operatorTokens[0], ca: trustedHere(config, secret) } : {};
  const isUnknown = named !== undefined && named.url === undefined;
  return { ...(isUnknown ? await memberAt({ urls, ...access }, named) : { urls, node }), options, ...access };
}

async function nodeNamed(id: string, file: string | undefined) {
  const { localConfig } = await import('./cluster-file.ts');
  const { clientUrl, machineUrl } = await import('../platform/config/cluster-config.ts');
  const { config } = localConfig(file);
  const node = config.nodes.find((known) => known.id === id);
  // The id of an entry stands for all of its processes.
  const urlOf = node?.group?.id === id ? machineUrl : clientUrl;
  return { id, config, url: node && urlOf(config, node) };
}

/** Asks the cluster for the node's address. */
async function memberAt(
  { urls, ...access }: Pick<ClusterAddress, 'urls' | 'token' | 'ca'>,
  { id, config }: { readonly id: string; readonly config: ClusterConfig },
): Promise<Pick<ClusterAddress, 'urls' | 'node' | 'processes'>> {
  const { clientUrl } = await import('../platform/config/cluster-config.ts');
  const { members } = await new QuorateClient(urls, { deadlineMs: TIMEOUT_MS, ...access }).cluster();
  const member = members.find((known) => known.id === id);
  const names = members.map((known) => known.id).join(', ');
  if (member === undefined) throw new FatalError(`there is no node ${id}: the cluster has ${names}`, EXIT.usage);
  if (member.host === '')
    throw new FatalError(`the address of ${id} is unknown until it has started: use --url`, EXIT.usage);
  const url = clientUrl(config, member);
  const processes = nodesNamed(members, id);
  if (processes.length === 1) return { urls: [url], node: url };
  return { urls: processes.map((one) => clientUrl(config, one)), node: url, processes };
}

export function trustedBy(config: Pick<ClusterConfig, 'tls'> | undefined, secret: ClusterSecret): string | undefined {
  const tls = config?.tls;
  if (typeof tls !== 'object') return secret.authoritySeeds.map((seed) => certificateAuthority(seed).cert).join('');
  return rootIn(tls.cert);
}

/**
 * The certificates that commands on this machine trust. The operator's file rarely has the root certificate, but the
 * node here presents the certificates in the file, and other nodes one of the same CA. Nodes may also have certificates
 * of a CA that Node trusts by default.
 */
function trustedHere(config: Pick<ClusterConfig, 'tls'> | undefined, secret: ClusterSecret): string | undefined {
  const trusted = trustedBy(config, secret);
  const chain = typeof config?.tls === 'object' ? certificatesIn(config.tls.cert) : undefined;
  if (trusted !== undefined || chain === undefined) return trusted;
  const { NODE_EXTRA_CA_CERTS: more } = process.env;
  return [chain, ...rootCertificates, (more && certificatesIn(more)) ?? ''].join('\n');
}

/**
 * The specified file, or the nodes in the environment, or the default file. Undefined if there is none, or if the
 * default address leads to its cluster, and needs no secret.
 */
export async function clusterFile(file: string | undefined): Promise<ClusterConfig | undefined> {
  const isNamed = file !== undefined || namesNodes(process.env);
  // Loading the parser takes longer than many commands.
  if (!isNamed && !changesAccess(process.env) && !hasDefaultFile()) return undefined;
  const { localConfig } = await import('./cluster-file.ts');
  const { machineUrl } = await import('../platform/config/cluster-config.ts');
  const { config } = localConfig(file);
  const isAtDefault = config.nodes.some((node) => machineUrl(config, node) === `http://${DEFAULT_URL}`);
  return isNamed || config.secret !== undefined || !isAtDefault ? config : undefined;
}

export function secretOf(config: ClusterConfig | undefined): ClusterSecret | undefined {
  const file = config === undefined ? process.env[SECRET_VARIABLE] && SECRET_VARIABLE : config.secret;
  return file ? readClusterSecret(file) : undefined;
}

async function nodesOf(config: ClusterConfig | undefined): Promise<Pick<ClusterAddress, 'urls' | 'node'>> {
  if (config === undefined) return { urls: [`https://${DEFAULT_URL}`], node: `https://${DEFAULT_URL}` };
  const { localNodes } = await import('./local-nodes.ts');
  const { machineUrl } = await import('../platform/config/cluster-config.ts');
  const own = config.nodes.filter(({ id, group }) => (group?.id ?? id) === process.env[ID_VARIABLE]);
  const here = own.length > 0 ? own : await localNodes(config.nodes);
  const urlsOf = (nodes: typeof here): readonly string[] => nodes.map((node) => machineUrl(config, node));
  const [first, ...more] = new Set(urlsOf(here));
  return { urls: [...new Set(urlsOf([...here, ...config.nodes]))], node: more.length === 0 ? first : undefined };
}

/** The operator's file, if it ends with a self-signed root certificate, which Node does not trust by default. */
function rootIn(file: string): string | undefined {
  const chain = certificatesIn(file);
  if (chain === undefined) return undefined;
  const last = new X509Certificate(chain.slice(chain.lastIndexOf('-----BEGIN CERTIFICATE')));
  return last.issuer === last.subject ? chain : undefined;
}

/** The certificate file. Undefined if it is missing or invalid: on a machine without a node it is not needed. */
function certificatesIn(file: string): string | undefined {
  try {
    const text = readFileSync(file, 'utf8');
    new X509Certificate(text);
    return text;
  } catch {
    return undefined;
  }
}

/** The single node that a command applies to. Errors: {@link FatalError} (2) if it is ambiguous. */
export function singleNode({ node, urls }: ClusterAddress): string {
  if (node !== undefined) return node;
  throw new FatalError(`which node? Name it with --node or --url: the cluster has ${urls.join(', ')}`, EXIT.usage);
}
