import type { Command } from 'commander';
import type { TokenRights, TokensView } from '../../admin/api.ts';
import { EXIT, type ExitWith } from '../exit-codes.ts';
import { another } from '../option-values.ts';
import { clientOf, remote, show, type UrlOptions } from '../remote-command.ts';
import { say, table } from '../terminal.ts';

interface AddOptions extends UrlOptions, Partial<TokenRights> {}

export function addToken(program: Command, exitWith: ExitWith): void {
  const token = program.command('token').description('create, list and revoke the tokens of clients');
  remote(token, 'add', 'create a token, and print it once: the cluster stores only its hash')
    .argument('<name>', 'your name for it')
    .option('--read <keys>', 'may read a bucket (carts), a prefix (carts/eu/) or all (*); repeatable', another)
    .option('--write <keys>', 'may read, write and delete there; repeatable', another)
    .option('--metrics', 'may read /metrics')
    .option('--admin', 'may change the cluster, create tokens, and take backups')
    .option('--json', "print the server's JSON response")
    .action(exitWith(add));
  remote(token, 'list', 'print names and rights')
    .option('--json', "print the server's JSON response")
    .action(exitWith(async (options: UrlOptions) => show(await clientOf(options).tokens(), options.json, describe)));
  remote(token, 'remove', 'revoke a token on all nodes immediately').argument('<name>').action(exitWith(remove));
}

async function add(name: string, { json, read, write, metrics, admin, ...options }: AddOptions): Promise<number> {
  const added = await clientOf(options).addToken(name, { read, write, metrics, admin });
  if (!json) say('keep the token secret. It is shown only now: if you lose it, remove it and create another');
  return show(added, json, ({ token }) => `${token}\n`);
}

async function remove(name: string, options: UrlOptions): Promise<number> {
  const client = clientOf(options);
  await client.removeToken(name);
  const { members } = await client.cluster();
  const unreachable = members.filter(({ state, seenAs }) => state !== 'waiting' && state !== 'down' && seenAs !== 'up');
  if (unreachable.length > 0)
    say(`${unreachable.map(({ id }) => id).join(', ')} cannot be reached, and may accept the token until it can`);
  return EXIT.ok;
}

function describe({ tokens }: TokensView): string {
  return table([['NAME', 'ID', 'RIGHTS'], ...tokens.map((token) => [token.name, token.id, rightsOf(token)])]);
}

function rightsOf({ read, write, metrics, admin }: TokenRights): string {
  const onKeys = [...write.map((keys) => `write ${keys}`), ...read.map((keys) => `read ${keys}`)];
  return [...onKeys, ...(metrics ? ['metrics'] : []), ...(admin ? ['admin'] : [])].join(', ');
}

export function addClose(program: Command, exitWith: ExitWith): void {
  remote(
    program,
    'close',
    'secure a cluster whose members all have the secret: from then on, all access needs the secret or a token. You cannot undo this',
  ).action(exitWith(close));
}

async function close(options: UrlOptions): Promise<number> {
  await clientOf(options).closeCluster();
  say('the cluster is secured: nodes need its secret, and clients need HTTPS and a token');
  return EXIT.ok;
}
