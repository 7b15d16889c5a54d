import type { Command } from 'commander';
import type { ClientOptions } from '../client/calls/call-options.ts';
import { QuorateClient } from '../client/quorate-client.ts';
import { type AddressOptions, type ClusterAddress, clusterAddress } from './cluster-address.ts';
import { EXIT } from './exit-codes.ts';
import { ownCommand, print } from './terminal.ts';

export interface UrlOptions {
  /** The address that follows from `--url`, `--config` and `--node`. */
  readonly url: ClusterAddress;
  readonly json?: true;
}

/** Adds a command that talks to a cluster, except if the option that `unless` names is given. */
export function remote(program: Command, name: string, description: string, { unless = '' } = {}): Command {
  return program
    .command(name)
    .description(description)
    .option(
      '--url <url>',
      'any node; default: 127.0.0.1:8081, or the nodes of a cluster.yaml with a secret or other addresses',
    )
    .option('--node <id>', 'instead of --url: the id of a node in the cluster file or the cluster')
    .option('--config <file>', 'the cluster file, with nodes and secret; default: cluster.yaml here')
    .hook('preAction', async (command) => {
      if (command.getOptionValue(unless) !== undefined) return;
      const options: AddressOptions = command.opts();
      const address = await addressFrom({ ...options });
      // Commands pass on the remaining options, some of them as the change to make.
      for (const name of ['config', 'node']) Reflect.deleteProperty(options, name);
      command.setOptionValue('url', address);
    });
}

async function addressFrom(options: AddressOptions): Promise<ClusterAddress> {
  const isNodeNamed = options.url !== undefined || options.node !== undefined;
  return { ...(await clusterAddress(options)), isNodeNamed, reread: () => addressFrom(options) };
}

/** Formats the next command to type for the same cluster: `npx quorate apply --url 10.0.0.1:8081`. */
export function nextCommand(command: string, { url }: UrlOptions): string {
  return `${ownCommand()} ${command}${url.options}`;
}

export function clientOf({ url }: UrlOptions, options: ClientOptions = {}): QuorateClient {
  const { urls, token, ca } = url;
  return new QuorateClient(urls, { ...options, token, ca });
}

export async function show<View>(
  view: View,
  json: true | undefined,
  describe: (view: View) => string,
): Promise<number> {
  await print(json ? `${JSON.stringify(view)}\n` : describe(view));
  return EXIT.ok;
}
