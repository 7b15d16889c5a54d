import type { Command } from 'commander';
import type { ClusterView } from '../admin/api.ts';
import type { ClientOptions } from '../client/call-options.ts';
import { undefinedOn } from '../client/client-error.ts';
import { QuorateClient } from '../client/quorate-client.ts';
import { memberUrl, nodeUrls } from '../client/routing/node-order.ts';
import { type AddressOptions, type ClusterAddress, clusterAddress, singleNode } from './cluster-address.ts';
import { EXIT } from './exit-codes.ts';
import { ownCommand, print } from './terminal.ts';

export interface UrlOptions {
  /** The address that follows from `--url`, `--config` and `--node`. */
  readonly url: ClusterAddress;
  readonly json?: true;
}

export function remote(program: Command, name: string, description: string): Command {
  return program
    .command(name)
    .description(description)
    .option(
      '--url <url>',
      'any node; default: 127.0.0.1:8081, or the nodes of a cluster.yaml with a secret or other ports',
    )
    .option('--node <id>', 'instead of --url: the id of a node in the cluster file or the cluster')
    .option('--config <file>', 'the cluster file, with nodes and secret; default: cluster.yaml here')
    .hook('preAction', async (command) => {
      const options: AddressOptions = command.opts();
      const address = await clusterAddress(options);
      // Commands pass on the remaining options, some of them as the change to make.
      for (const name of ['config', 'node']) Reflect.deleteProperty(options, name);
      command.setOptionValue('url', address);
    });
}

/** Formats the next command to type for the same cluster: `npx quorate apply --url 10.0.0.1:8081`. */
export function nextCommand(command: string, { url }: UrlOptions): string {
  return `${ownCommand()} ${command}${url.options}`;
}

export function clientOf({ url }: UrlOptions, options: ClientOptions = {}): QuorateClient {
  const { urls, token, ca } = url;
  return new QuorateClient(urls, { ...options, token, ca });
}

export interface TargetNode {
  readonly id: string | undefined;
  readonly options: UrlOptions;
}

/** One node, or each process of the machine that was specified. Errors: FatalError (2) if it is ambiguous. */
export async function targetNodes(options: UrlOptions): Promise<readonly TargetNode[]> {
  const [address = ''] = nodeUrls([singleNode(options.url)]);
  const at = (url: string): UrlOptions => ({ ...options, url: { ...options.url, urls: [url], node: url } });
  const processes = options.url.processes ?? (await processesAt(at(address)));
  const scheme = address.startsWith('https:') ? 'https' : 'http';
  const own = processes.filter(({ state }) => state !== 'waiting' && state !== 'down');
  if (own.length === 0) return [{ id: undefined, options: at(address) }];
  return own.map((node) => ({ id: node.id, options: at(memberUrl(node, scheme)) }));
}

/** The processes that share the address. None for a single node, or one without the cluster state. */
async function processesAt(options: UrlOptions): Promise<ClusterView['members']> {
  const { members = [], processes = [] } = (await undefinedOn('not-ready', clientOf(options).cluster())) ?? {};
  return members.filter(({ id }) => processes.includes(id));
}

export async function show<View>(
  view: View,
  json: true | undefined,
  describe: (view: View) => string,
): Promise<number> {
  await print(json ? `${JSON.stringify(view)}\n` : describe(view));
  return EXIT.ok;
}
