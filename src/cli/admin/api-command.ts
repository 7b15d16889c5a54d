import type { Command } from 'commander';
import { credentialsOf } from '../../client/requests/credentials.ts';
import { openStream } from '../../client/requests/open-stream.ts';
import { nodeUrls } from '../../client/routing/node-order.ts';
import { singleNode } from '../cluster-address.ts';
import { EXIT, type ExitWith } from '../exit-codes.ts';
import { remote, type UrlOptions } from '../remote-command.ts';
import { print } from '../terminal.ts';

export function addApi(program: Command, exitWith: ExitWith): void {
  remote(
    program,
    'api',
    'print the response to a GET request: like curl, with the address, certificate and token of the cluster',
  )
    .argument('<path>', 'such as /v1/cluster/sync')
    .action(exitWith(api));
}

/** Errors: ClientError, also for a problem document. */
async function api(path: string, { url }: UrlOptions): Promise<number> {
  const [node = ''] = nodeUrls([singleNode(url)]);
  // Escapes characters that URLs cannot contain, as users type them.
  const target = path.replace(/[^!-~]+/g, encodeURIComponent);
  const { body } = await openStream(node, target, new AbortController().signal, credentialsOf(url));
  for await (const chunk of body) if (!(await print(chunk))) return EXIT.ok;
  await print('\n');
  return EXIT.ok;
}
